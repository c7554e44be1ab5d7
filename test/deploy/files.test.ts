/** The files in examples/deploy use only options and variables that exist, and timeouts that suit the client. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { TIMEOUTS } from '../../lib/base/timeouts.js';
import { OPTIONS } from '../../lib/config/options.js';
import { optionNames } from '../../lib/config/resolve.js';

const FOLDER = 'examples/deploy';
/** Lines with commands of other programs, whose options are not checked. */
const OTHER_COMMANDS = /^.*(?:npm|caddy,) .*$/gm;
/** Options of other programs, and of `halod` commands other than `start`. */
const OTHER_OPTIONS = [
  'platform',
  'detach',
  'scale',
  'now',
  'set',
  'init',
  'time',
  'interval',
  'timeout',
  'start-period',
  'from',
];

test('every option and variable in the files exists', async (t) => {
  const flags = new Set([...optionNames(), ...OPTIONS.map(({ name }) => `no-${name}`)]);
  const variables = new Set(
    [...optionNames(), 'config'].map((name) => `HALOD_${name.toUpperCase().replaceAll('-', '_')}`),
  );
  const unknown: string[] = [];
  for (const name of await readdir(FOLDER, { recursive: true })) {
    if (!/\.(?:ya?ml|service|conf|md|tpl)$|file$/.test(name)) continue;
    const text = (await readFile(join(FOLDER, name), 'utf8')).replace(OTHER_COMMANDS, '');
    for (const [, flag] of text.matchAll(/(?<![\w-])--([a-z][a-z-]+)/g)) {
      if (!flags.has(flag!) && !OTHER_OPTIONS.includes(flag!)) unknown.push(`${name}: --${flag}`);
    }
    for (const [variable] of text.matchAll(/\bHALOD_[A-Z_]+/g)) {
      // only the Caddyfile reads HALOD_NODES
      if (!variables.has(variable) && variable !== 'HALOD_NODES') unknown.push(`${name}: ${variable}`);
    }
  }
  t.deepEqual(unknown, []);
});

test('every `helm upgrade` in the manual keeps the earlier values', async (t) => {
  const commands = (await readFile('docs/kubernetes.md', 'utf8')).match(/^helm upgrade .*/gm)!;
  t.regex(commands.join(), /image\.tag/);
  for (const command of commands) t.regex(command, /reuse-values| -f /);
});

test('a proxy gives up on a dead address several times before a client gives up on its publish', async (t) => {
  for (const name of ['nginx.conf', 'nginx-embedded.conf', 'Caddyfile']) {
    const text = await readFile(join(FOLDER, name), 'utf8');
    const timeouts = [...text.matchAll(/(?:proxy_connect|dial)_timeout (\d+)(ms|s)/g)];
    const longestMs = Math.max(...timeouts.map(([, count, unit]) => Number(count) * (unit === 's' ? 1_000 : 1)));
    t.true(timeouts.length > 0 && 4 * longestMs < TIMEOUTS.suspectMs, name);
  }
});
