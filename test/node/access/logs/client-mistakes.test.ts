import test from 'ava';
import { HalodError } from '../../../../lib/base/errors.js';
import { Permissions } from '../../../../lib/core/clients/access/permissions.js';
import type { ClientAccess, Revocations } from '../../../../lib/core/clients/access/revocations.js';
import { ClientMistakes } from '../../../../lib/node/access/logs/client-mistakes.js';
import { Stats } from '../../../../lib/node/process/stats.js';

test('the log tells a refused backend from an anonymous client', (t) => {
  const warnings: string[] = [];
  const { onRefusal } = new ClientMistakes(new Stats(), (text) => warnings.push(text));
  const permissions = new Permissions({} as Revocations, onRefusal);
  for (const isApp of [true, false])
    permissions.refuseReading(
      { user: '', grants: { isApp } } as ClientAccess,
      'room',
      new HalodError('forbidden', 'no'),
    );
  t.deepEqual(warnings, ['refused a backend: no', 'refused an anonymous client: no']);
});
