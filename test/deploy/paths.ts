/** The paths of a node, from its code. A new route or protocol counts as one for clients until it is listed here as private. */
import { readdir, readFile } from 'node:fs/promises';
import { CALLS, type CallSpec } from '../../lib/node/entrances/routes/calls.js';
import { PEER_PATH } from '../../lib/wire/peer/handshake.js';

/** Besides the calls for operators, these stay private: they give away the addresses of nodes, or all history. */
const PRIVATE = /^\/(?:v1\/(?:backup|cluster|locate|openapi\.json|sources)|readyz)\b/;

async function pathsOfProtocols(): Promise<string[]> {
  const folder = new URL('../../lib/node/entrances/protocols/', import.meta.url);
  const files = (await readdir(folder, { recursive: true })).filter((name) => name.endsWith('.js'));
  const modules: Record<string, { path: string }>[] = await Promise.all(
    files.map((name) => import(new URL(name, folder).href)),
  );
  return modules
    .flatMap(Object.entries)
    .flatMap(([name, protocol]) => (name.endsWith('_PROTOCOL') ? [protocol.path] : []));
}

function pathsOfCalls(arePrivate: boolean): string[] {
  const calls = Object.values<CallSpec>(CALLS).filter(
    ({ operator, path }) => (operator === true || PRIVATE.test(path)) === arePrivate,
  );
  return [...new Set(calls.map(({ path }) => path.replace(/\{\w+\}/g, 'room%3A1')))];
}

const files = await readFile('lib/node/entrances/routes/files.ts', 'utf8');
const scripts = Array.from(files.matchAll(/'(\/v1\/[^']+)'/g), ([, path]) => path!);

export const CLIENT_PATHS = [...pathsOfCalls(false), ...(await pathsOfProtocols()), ...scripts];
export const PRIVATE_PATHS = [...pathsOfCalls(true), PEER_PATH, '/console', '/api/publish'];
