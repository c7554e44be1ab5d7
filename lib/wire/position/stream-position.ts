/**
 * The position of a stream or long-poll of several channels: `1!<hash of the channel list>!<vector>!<vector>…`, where each vector
 * is the part after `1~` of one channel's position, in the order of the sorted channels. A browser that uses a WebSocket does not load this file.
 */
import { checkGrammar, formatVector, type Position, parsePosition, parseVector } from './position.js';

/** The position of a stream of several channels; one channel alone is written as its plain position. */
export function formatStreamPosition(channels: readonly string[], positionOf: (channel: string) => Position): string {
  const sorted = [...channels].sort();
  const vectors = sorted.map((channel) => formatVector(positionOf(channel)));
  return formatStreamVectors(sorted, vectors);
}

/** Like `formatStreamPosition`, but takes each channel's position without its `1~`, in the order of `sorted`. */
export function formatStreamVectors(sorted: readonly string[], vectors: readonly string[]): string {
  return sorted.length === 1 ? `1~${vectors[0]!}` : `1!${hashList(sorted)}!${vectors.join('!')}`;
}

/**
 * Positions by channel; undefined if the text belongs to another list of channels.
 * @throws HalodError `bad-position`
 */
export function parseStreamPosition(text: string, channels: readonly string[]): Map<string, Position> | undefined {
  checkGrammar(text);
  const sorted = [...channels].sort();
  if (text[1] === '~') return sorted.length === 1 ? new Map([[sorted[0]!, parsePosition(text)]]) : undefined;
  const [, hash, ...vectors] = text.split('!');
  if (hash !== hashList(sorted) || vectors.length !== sorted.length) return undefined;
  return new Map(sorted.map((channel, i) => [channel, parseVector(vectors[i]!)]));
}

/** The last five digits in base 36 of a 32-bit FNV-1a hash. They only tell different lists of channels apart. */
function hashList(sorted: readonly string[]): string {
  let hash = 0x811c9dc5;
  for (const char of sorted.join('\n')) hash = Math.imul(hash ^ char.codePointAt(0)!, 0x01000193) >>> 0;
  return hash.toString(36).padStart(7, '0').slice(-5);
}
