/** Chromium without a display. It records the errors of pages, so that tests can require that there are none. */
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from 'playwright-core';
import { CHROMIUM } from '../programs.js';

const ARGUMENTS = [
  '--headless',
  '--no-sandbox',
  '--disable-gpu',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

/** Playwright turns off the back/forward cache, from which a real browser restores a page. */
export function launch({ hasBackForwardCache = false } = {}): Promise<Browser> {
  const ignoreDefaultArgs = hasBackForwardCache ? ['--disable-back-forward-cache'] : [];
  return chromium.launch({ executablePath: CHROMIUM!, args: ARGUMENTS, ignoreDefaultArgs });
}

export const LAPTOP = { width: 1280, height: 800 };
export const PHONE = { width: 390, height: 844 };

/** Those of the elements that are not completely on the screen, without scrolling. */
export function offScreen(page: Page, selector: string): Promise<string[]> {
  // finds and measures them in one task, because the page may replace its elements between two
  return page.evaluate(
    (wanted) =>
      [...document.querySelectorAll(wanted)]
        .filter((element) => {
          const { top, right, bottom, left, width } = element.getBoundingClientRect();
          return width === 0 || top < 0 || left < 0 || right > innerWidth || bottom > innerHeight;
        })
        .map((element) => element.outerHTML),
    selector,
  );
}

/** Whether the characters of this text, which is in one text node of the element, appear from left to right. */
export function readsLeftToRight(element: Locator, text: string): Promise<boolean> {
  return element.evaluate((root, wanted) => {
    const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    while (walker.nextNode() && !walker.currentNode.textContent!.includes(wanted));
    const start = walker.currentNode.textContent!.indexOf(wanted);
    const lefts = [...wanted].map((_, index) => {
      const range = new Range();
      range.setStart(walker.currentNode, start + index);
      range.setEnd(walker.currentNode, start + index + 1);
      return range.getBoundingClientRect().left;
    });
    return lefts.every((left, index) => index === 0 || left > lefts[index - 1]!);
  }, text);
}

/** Long enough for a failover on a busy machine. */
export const PAGE_TIMEOUT_MS = 120_000;

/** A page with cookies of its own. */
export async function newPage(browser: Browser, options: BrowserContextOptions = {}): Promise<Page> {
  const page = await browser.newPage(options);
  page.setDefaultTimeout(PAGE_TIMEOUT_MS);
  return page;
}

/** Opens a page, and collects the errors on it. */
export async function openPage(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<{ page: Page; errors: string[] }> {
  const page = await newPage(browser, { viewport: LAPTOP, ...options });
  const errors: string[] = [];
  page.on('pageerror', (error) => errors.push(error.message));
  page.on('console', (message) => {
    if (message.type() === 'error') errors.push(message.text());
  });
  await page.goto(url);
  return { page, errors };
}
