/** The table of sources, which is hidden if the node has none. */
import type { SourceStatus } from '../../node/sources/status.js';
import { apiHeaders } from './key.js';
import { fact, textElement } from './text.js';

/** Returns the sources that it shows. */
export async function showSources(): Promise<readonly SourceStatus[]> {
  const sources = await readSources().catch(() => []);
  document.getElementById('sources-panel')!.hidden = sources.length === 0;
  document.getElementById('sources')!.replaceChildren(...sources.map(row));
  return sources;
}

async function readSources(): Promise<readonly SourceStatus[]> {
  const answer = await fetch('/v1/sources', { headers: apiHeaders(), signal: AbortSignal.timeout(5_000) });
  return answer.ok ? ((await answer.json()) as { sources: SourceStatus[] }).sources : [];
}

function row({ name, node, state, lag, skipped, error }: SourceStatus): HTMLElement {
  const line = document.createElement('tr');
  line.append(
    textElement('td', name, 'id'),
    textElement('td', state, `state ${state === 'running' ? 'good' : state === 'starting' ? 'warn' : 'bad'}`),
    textElement('td', node, 'address'),
    fact('lag', lag?.toLocaleString('en') ?? '?'),
    fact('skipped', skipped.toLocaleString('en')),
    textElement('td', error ?? ''),
  );
  return line;
}
