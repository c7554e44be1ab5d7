/** Takes the picture of the demo for the README: `npm run build && node dist/examples/demo/picture.js`. It needs Chromium. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';

const MAIN = fileURLToPath(new URL('main.js', import.meta.url));
const PICTURE = 'examples/demo.webp';

const demo = spawn(process.execPath, [MAIN, '--port', '0', '--nodes', '3'], { stdio: ['ignore', 'pipe', 'inherit'] });
const ended = once(demo, 'exit');
try {
  let address = '';
  for await (const line of createInterface({ input: demo.stdout })) {
    address = /Open {2}(\S+)/.exec(line)?.[1] ?? '';
    if (address !== '') break;
  }
  await photograph(address);
  console.log(PICTURE);
} finally {
  demo.kill('SIGTERM');
  await ended;
}

async function photograph(address: string): Promise<void> {
  const browser = await chromium.launch({ executablePath: process.env['CHROMIUM'] ?? '/usr/bin/chromium' });
  try {
    // without motion, no dot is caught on its way
    const page = await browser.newPage({
      viewport: { width: 1280, height: 800 },
      // about as wide as a README is shown
      deviceScaleFactor: 0.7,
      colorScheme: 'dark',
      reducedMotion: 'reduce',
    });
    page.setDefaultTimeout(120_000);
    await page.goto(address);
    await page.locator('.room:last-child .said').nth(12).waitFor();
    await page.click('.card[data-node="1"] .kill');
    await page.locator('.card[data-node="1"]').waitFor({ state: 'detached' });
    await page.waitForFunction(() => document.getElementById('node-count')!.textContent === '3');
    // gradients and shadows make the file larger
    await page.evaluate(() => {
      document.body.style.background = 'var(--ground)';
      document.body.style.setProperty('--shadow', 'none');
    });
    await page.mouse.move(0, 0);
    await page.screenshot({ path: PICTURE, type: 'webp', quality: 90 });
  } finally {
    await browser.close();
  }
}
