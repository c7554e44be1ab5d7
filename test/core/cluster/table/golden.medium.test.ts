/** The same members always get the same table. Otherwise nodes of different versions would disagree. */
import test from 'ava';
import { CASES, fingerprint } from './golden.js';

/** By name: iteration, digest of the owners, digest of the holders. */
const GOLDEN: Readonly<Record<string, readonly [string, string, string]>> = {
  '16 slots, 1 nodes': ['9908fa46c7377df4', '66687aadf862bd77', 'f8a15d23c28fd7f0'],
  '16 slots, 2 nodes': ['5d601f6b65161e07', 'd468ad1e4f752387', 'd1d62994d71d87e7'],
  '16 slots, 5 nodes': ['a44600e1eddb3f6b', '48a0d774f7dd2ba3', 'b3bf4e43373056b4'],
  '64 slots, 100 nodes': ['ab7ef3e3267a6d0d', 'a3db2a8e7eaa1ad1', 'fb5cb2f395fd75ff'],
  '1024 slots, 2 nodes': ['2fa983274f261750', '69b69152e100e33a', '924d117d13337cb5'],
  '1024 slots, 3 nodes': ['f7d90e1bb790368c', 'd458341bdc6b5010', 'ae647a68778cce22'],
  '1024 slots, 10 nodes': ['3ca6ff18e13069b2', '308709fc3e0c8f46', 'e18cb74d5671c353'],
  '1024 slots, 17 nodes': ['24bc47af783c6df6', '1f8a04c8e356a480', 'ff1f63ac3871d161'],
  '1024 slots, 100 nodes': ['d766e770e6e092eb', 'e54ff6c98ed397b2', '518675d6830442bc'],
  '4096 slots, 8 nodes': ['eac8042629fae2c6', '5b31e4bf555cc19b', '4ff1060c99eecc93'],
  '4096 slots, 33 nodes': ['988498251efc5bd4', '8ed01001adb66bee', '3ca7764430bb1ac7'],
  '16384 slots, 3 nodes': ['71e54c982c5d91af', '8bf3cb52e2e2dd83', '61c05afc1ac4500b'],
  '16384 slots, 32 nodes': ['3140554dfea4d642', 'c3c779969e18c1dc', 'fc453a3e29a8bf75'],
  '16384 slots, 250 nodes': ['e5bd0ac42b0b1acc', '787b564da3738e69', 'a274b9b41e07de14'],
  '65536 slots, 12 nodes': ['2aef5d55b1d9c137', '1a9cc4d6227af5c9', '4d6d48a134ce8fab'],
  'one copy': ['e889e8fa2f0560aa', '608b527df88203e0', '608b527df88203e0'],
  'eight copies': ['71a386241c0f5c7d', '34ed417b88b818b3', '1dddd01f1a9333c3'],
  'weights 1, 2, 4': ['aa1e9bf0a32815bf', '3fb07b7d3af10712', '84aab517f7b564c2'],
  'weights from 1 to 1,000': ['131a76538724a488', '782c29264a1d4832', '58d3229c185c8208'],
  'three zones': ['14887c354fc2e87f', '34ed417b88b818b3', 'fbacf12c70dc5abc'],
  'one node alone in its zone': ['b636246408a26238', '2b943c6fc1f73cb1', 'b19685c0b2092248'],
  'tolerance of 5 %': ['4e366df1855c6311', '79853b4dbc469b2a', '53bd10f3572b4277'],
  'three of ten dead': ['176ec9d581f133dc', 'f5b93aa9b71fd406', 'cf3b9e8a3ef49fd3'],
  'zones, weights and half of them dead': ['5e483332bdf21b0c', '46a2f5ea73b23af3', '5e2443ecac09ec13'],
};

test('each case has a golden table', (t) => {
  t.deepEqual(
    CASES.map(({ name }) => name),
    Object.keys(GOLDEN),
  );
});

for (const golden of CASES) {
  test(`keeps the table of ${golden.name}`, (t) => {
    const { iteration, owners, holders } = fingerprint(golden);
    t.deepEqual([iteration, owners, holders], GOLDEN[golden.name] as string[] | undefined);
  });
}
