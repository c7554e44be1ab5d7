/** The file with the members that a node knew when it stopped. */
import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { encodeSavedMembership } from '../../../lib/core/cluster/membership/memory.js';
import { MembersFile } from '../../../lib/node/disk/members-file.js';
import { emptyFolder } from '../../compat/stored.js';
import { startNode } from '../running.js';

test('the leaving members that 1.0.0 has stored in a second file are kept, and move into the first', async (t) => {
  const [data, { core }] = [await emptyFolder(t), await startNode(t)];
  const leaving = { ...core.membership.self, state: 'draining' } as const;
  await writeFile(join(data, 'members'), encodeSavedMembership({ members: [], hasLeft: false }));
  await writeFile(join(data, 'members-leaving'), encodeSavedMembership({ members: [leaving], hasLeft: false }));

  const file = await MembersFile.open(data, t.fail);
  file.write(file.read()!);
  await file.close();

  t.deepEqual(await readdir(data), ['members']);
  t.like((await MembersFile.open(data, t.fail)).read()!.members, [{ id: core.id, state: 'draining' }]);
});
