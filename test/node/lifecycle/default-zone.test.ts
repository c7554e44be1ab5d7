import test from 'ava';
import { completeOptions } from '../../../lib/config/complete.js';
import { coreOptions } from '../../../lib/node/lifecycle/core-options.js';

const IDENTITY = { id: 'node', publicKey: new Uint8Array(32), generation: 1 } as never;
const zoneAt = (url: string, given = {}) =>
  coreOptions(completeOptions({ port: 0, ...given }, 'app'), IDENTITY, url).membership.zone;

test('nodes at the same host share a zone, and nodes at other hosts do not', (t) => {
  const long = (end: string) => `${'a'.repeat(60)}.internal.${end}`;
  const hosts = ['10.0.0.1', '10.0.0.2', '[fd00::1]', 'app-1', long('one'), long('two'), '127.0.0.1'];
  const zones = hosts.map((host) => zoneAt(`http://${host}:7400`));
  t.is(new Set(zones).size, hosts.length);
  t.true(zones.every(({ length }) => length <= 64));
  t.deepEqual(
    hosts.map((host) => zoneAt(`https://${host}:7401/halod`)),
    zones,
  );
  t.is(zoneAt('http://localhost:7400'), zoneAt('http://127.0.0.1:7401'));
});

test('a given zone wins over the host', (t) => {
  t.is(zoneAt('http://10.0.0.1:7400', { zone: 'east' }), 'east');
});
