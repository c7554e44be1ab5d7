/** One small app that uses most of the client, and a node for it, to run on each platform. */
import { execFile } from 'node:child_process';
import { cp, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { createNode } from '../../lib/index.js';
import { ROOT } from '../architecture/sources.js';

export const API_KEY = 'the-key-of-the-app-0123456789abcdef';

/** The source of a function `app(halod, url, options)`. Without the option `apiKey` it must run against an open node. */
export const APP = `
async function app(halod, url, options = {}) {
  const channel = 'room:' + Math.random();
  const client = halod.connect(url, { user: 'alice', ...options });
  const room = client.subscribe(channel, { presence: { isTyping: true } });
  const members = new Promise((resolve) => room.on('presence', ({ members }) => members[0]?.state && resolve(members)));
  await client.ready({ timeoutMs: 60000 });
  const server = halod.publisher(url, options);
  await server.publishMany([{ channel, data: { camelCase: 'ü' } }]);
  await room.publish(new Uint8Array([1, 2]));
  const seen = [(await members)[0].state, await room.publish(undefined).catch((e) => e instanceof halod.HalodError && e.code)];
  for await (const { data } of client.subscribe(channel, { after: 'start' })) {
    if (seen.push(ArrayBuffer.isView(data) ? [...data] : data) === 4) break;
  }
  seen.push((await room.history({ limit: 1 })).messages.length, channel in client.exportState().channels);
  await Promise.all([client.close(), server.close()]);
  return JSON.stringify(seen);
}
`;
export const APP_RESULT = '[{"isTyping":true},"bad-request",{"camelCase":"ü"},[1,2],1,true]';

export async function startNode(t: ExecutionContext, apiKey: string[] = []): Promise<string> {
  const node = await createNode({ port: 0, apiKey: apiKey.length > 0 && apiKey });
  t.teardown(() => node.close({ drain: false }));
  return node.url;
}

/** A folder with these files, in which halod is installed. It is a copy, because some tools do not follow links. */
export async function project(t: ExecutionContext, files: Readonly<Record<string, string>>): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-project-'));
  t.teardown(() => rm(folder, { recursive: true }));
  const halod = join(folder, 'node_modules/halod');
  await cp(join(ROOT, 'dist/lib'), join(halod, 'dist/lib'), {
    recursive: true,
    filter: (path) => !path.endsWith('.map'),
  });
  await cp(join(ROOT, 'package.json'), join(halod, 'package.json'));
  await cp(join(ROOT, 'node_modules/ws'), join(folder, 'node_modules/ws'), { recursive: true });
  for (const name of ['react', '@types'])
    await symlink(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  for (const [name, text] of Object.entries({ 'package.json': '{}', ...files })) {
    await mkdir(join(folder, name, '..'), { recursive: true });
    await writeFile(join(folder, name), text);
  }
  return folder;
}

/** Resolves with what the program has printed. If it fails, that includes its errors. */
export function run(folder: string, program: string, ...args: string[]): Promise<string> {
  const env = { ...process.env, DO_NOT_TRACK: '1', DENO_NO_UPDATE_CHECK: '1' };
  return promisify(execFile)(program, args, { cwd: folder, env, timeout: 480_000 }).then(
    ({ stdout }) => stdout.trim(),
    (error: Error & { stdout: string }) => `${error.message}\n${error.stdout}`,
  );
}
