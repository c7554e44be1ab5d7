/** Shows the counters and the latest events. */
import { colourIndex } from './palette.js';
import type { PulseEvent, PulseTotals } from './pulse.js';

const EVENTS_SHOWN = 3;

export function showTotals(totals: PulseTotals): void {
  showNumber('published', totals.published);
  showNumber('delivered', totals.delivered);
  for (const [id, n] of [
    ['missing', totals.missing],
    ['repeated', totals.repeated],
  ] as const) {
    showNumber(id, n);
    document.getElementById(id)!.parentElement!.classList.toggle('wrong', n > 0);
  }
  const hasLatency = totals.p50Ms >= 0;
  if (hasLatency) {
    const details = document.createElement('small');
    details.textContent = ' ms';
    const latency = document.getElementById('latency')!;
    latency.replaceChildren(shortMs(totals.p50Ms), details);
    latency.title = `from publish to callback; 99th percentile: ${shortMs(totals.p99Ms)} ms`;
  }
}

export function showEvents(list: HTMLElement, events: readonly PulseEvent[]): void {
  const newest = events.slice(-EVENTS_SHOWN).reverse();
  const shown = newest.map((event) => `${event.time}${event.text}`).join();
  // new elements would repeat their animation
  if (list.dataset['shown'] === shown) return;
  list.dataset['shown'] = shown;
  list.replaceChildren(
    ...newest.map((event) => {
      const item = document.createElement('li');
      const time = document.createElement('time');
      time.textContent = new Date(event.time).toLocaleTimeString('en-GB');
      const dot = document.createElement('i');
      item.dataset['node'] = colourIndex(event.node);
      const text = document.createElement('span');
      text.textContent = event.text;
      item.append(time, dot, text);
      return item;
    }),
  );
}

function showNumber(id: string, n: number): void {
  const element = document.getElementById(id)!;
  const text = n.toLocaleString('en');
  if (element.textContent !== text) element.textContent = text;
}

function shortMs(ms: number): string {
  return ms < 10 ? ms.toFixed(1) : Math.round(ms).toLocaleString('en');
}
