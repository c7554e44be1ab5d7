/** Versions of ws in which the private fields that halod uses keep their names, but one of them has lost its meaning. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';

const INTERNALS = new URL('../../../../lib/node/process/net/ws-internals.js', import.meta.url);
const FIELDS = ['_maxPayload', '_loop', '_bufferedBytes', '_messageLength', '_state', '_fragmented'];

/** In the changed parser, `field` keeps its first value, and another field does its work. */
async function isTrustedWithout(field: string): Promise<boolean> {
  const program = String.raw`
    import { Module } from 'node:module';
    const compile = Module.prototype._compile;
    const change = (source) =>
      source.replace(/\bthis\.${field}\b/g, 'this.other').replace('this.other =', 'this.${field} = this.other =');
    Module.prototype._compile = function (source, file, ...rest) {
      return compile.call(this, file.endsWith('receiver.js') ? change(source) : source, file, ...rest);
    };
    console.log((await import(${JSON.stringify(INTERNALS)})).bypassesWs);`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  return stdout.includes('true');
}

test('halod uses the private fields of ws only if each of them has its effect', async (t) => {
  t.true(await isTrustedWithout('_unknown'));
  for (const field of FIELDS) t.false(await isTrustedWithout(field), field);
});
