/** The answer to `GET /v1/state/{channel}`. JSON values are passed on as the text that is stored. */
import { setImmediate } from 'node:timers/promises';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import type { HistoryResult } from '../../../core/delivery/history/history-answer.js';
import { encodeBase64 } from '../../../wire/base64.js';
import { formatPosition } from '../../../wire/position/position.js';
import { LargeAnswers } from './large-answers.js';

/** The answer is written at once, which blocks the event loop for longer the larger it is. */
const ANSWER_BYTES_MAX = 8 * LIMITS.historyAnswerBytes;

/** For all nodes of this process, since they share its memory. */
export const LARGE_STATES = new LargeAnswers();

export function isLargeState({ entries }: HistoryResult): boolean {
  const bytes = entries.reduce((sum, { data }) => sum + data.length, 0);
  return entries.length >= LIMITS.statePageKeys || bytes > LIMITS.statePageBytes;
}

/** @throws HalodError `too-large` */
export function checkStateSize(bytes: number): void {
  if (bytes <= ANSWER_BYTES_MAX) return;
  throw new HalodError(
    'too-large',
    'the state is too large for one answer; read it in pages, from history with after=state',
  );
}

/** @throws HalodError `too-large` */
export async function stateJson({ entries, position, gap }: HistoryResult): Promise<string> {
  const base64: string[] = [];
  let values = '';
  for (const [i, { key, data }] of entries.entries()) {
    if (typeof data !== 'string') base64.push(key!);
    const json = typeof data === 'string' ? data : `"${encodeBase64(data)}"`;
    values += `${i === 0 ? '' : ','}${JSON.stringify(key)}:${json}`;
    checkStateSize(values.length);
    if ((i + 1) % LIMITS.statePageKeys === 0) await setImmediate();
  }
  const rest = { ...(base64.length > 0 && { base64 }), position: formatPosition(position), gap };
  return `{"state":{${values}},${JSON.stringify(rest).slice(1)}`;
}
