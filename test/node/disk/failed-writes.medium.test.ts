import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { startNode, until } from '../running.js';

/** Returns false while a file has that name. */
function tryToMakeDirectory(path: string): boolean {
  try {
    mkdirSync(path);
    return true;
  } catch {
    return false;
  }
}

for (const when of ['while the node runs', 'when the node stops']) {
  test(`revocations and members that could not be written are written ${when}`, async (t) => {
    const data = mkdtempSync(join(tmpdir(), 'halod-writes-'));
    t.teardown(() => rmSync(data, { recursive: true, force: true }));
    const [revocations, members] = [join(data, 'revocations.json'), join(data, 'members')];
    const node = await startNode(t, { data });
    const warnings: string[] = [];
    node.on('warning', (text) => warnings.push(text));
    await until(() => existsSync(members), 'the first list of members');
    // a directory in place of the temporary file makes each write fail
    const obstacles = [revocations, members].map((file) => `${file}.${process.pid}.new`);
    for (const path of obstacles) await until(() => tryToMakeDirectory(path), 'the end of a write');
    await t.throwsAsync(node.revoke({ user: 'eve' }), { code: 'unavailable' });
    const peer = await startNode(t, { seeds: [node.url] });
    await until(() => warnings.some((text) => text.includes(`could not write ${members}`)), 'the warning');

    for (const path of obstacles) rmdirSync(path);
    const areWritten = (): boolean => existsSync(revocations) && readFileSync(members).includes(peer.url);
    if (when === 'when the node stops') await node.close({ drain: false });
    else await until(areWritten, 'both files');
    t.true(areWritten());
  });
}
