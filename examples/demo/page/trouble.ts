/**
 * Says why the page stands still, or why a button did nothing. The demo's state arrives through the cluster, so it cannot report
 * that the cluster refuses publishes. The page therefore publishes a message of its own, and shows the node's answer.
 */

/** Longer than a failover should take. */
const SILENCE_MS = 3_000;
const CHECK_INTERVAL_MS = 1_000;
/** Longer than the 10 s after which a node answers a publish with `timeout`. */
const PROBE_TIMEOUT_MS = 12_000;
const REFUSAL_SHOWN_MS = 5_000;

const element = document.getElementById('trouble')!;
let outage = '';
let refusal = '';
let refusalTimer: ReturnType<typeof setTimeout> | undefined;
let updatedAt = performance.now();
let isEnded = false;

export function showRefusal(text: string): void {
  refusal = text;
  show();
  clearTimeout(refusalTimer);
  if (text !== '') refusalTimer = setTimeout(showRefusal, REFUSAL_SHOWN_MS, '');
}

/** The demo's state has arrived. */
export function onUpdate(): void {
  updatedAt = performance.now();
  outage = '';
  show();
}

/** No state will arrive any more, for example because an operator has disconnected this page. */
export function onUpdatesEnded(error: Error): void {
  isEnded = true;
  outage = `This page gets no more updates: ${error.message}. Reload it to connect again.`;
  show();
}

export async function watchForTrouble(nodeUrls: () => Iterable<string>): Promise<void> {
  const isSilent = () => !isEnded && performance.now() - updatedAt > SILENCE_MS;
  while (!isEnded) {
    await new Promise((resolve) => setTimeout(resolve, CHECK_INTERVAL_MS));
    if (!isSilent()) continue;
    const cause = await findCause(nodeUrls());
    if (isSilent()) outage = cause;
    show();
  }
}

async function findCause(urls: Iterable<string>): Promise<string> {
  for (const url of urls) {
    try {
      const response = await fetch(`${url}/v1/publish`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ channel: 'demo:probe', data: null }),
        signal: AbortSignal.timeout(PROBE_TIMEOUT_MS),
      });
      if (response.ok) return 'The cluster accepts publishes, but this page is waiting for the demo to send its state.';
      const { error } = (await response.json()) as { error: { code: string; message: string } };
      const cause = error.code === 'copies' ? 'too few nodes are up to store two copies of a message' : error.message;
      return `The cluster refuses publishes: ${cause}.`;
    } catch {
      // the next node may answer
    }
  }
  return 'No node answers. If the demo has ended, start it again and open the address that it prints.';
}

function show(): void {
  const text = outage || refusal;
  if (element.textContent !== text) element.textContent = text;
}
