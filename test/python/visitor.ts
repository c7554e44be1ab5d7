/** Asks the app in apps/answers.py a question, reloads, and stops the answer. Prints the text before the reload and at the end. */
import { launch } from '../console/chromium.js';

const browser = await launch();
try {
  const page = await browser.newPage();
  page.setDefaultTimeout(90_000);
  await page.goto(process.argv[2]!);
  await page.getByText('Ask').click();
  const before = (await page.getByText('0 1 2').textContent())!;
  await page.reload();
  await page.getByText(`${before}${before.split(' ').length - 1}`).waitFor();
  await page.getByText('Stop').click();
  await page.locator('p.ended').waitFor();
  console.log(JSON.stringify([before, await page.locator('p').textContent()]));
} finally {
  await browser.close();
}
