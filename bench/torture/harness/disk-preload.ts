/**
 * Is loaded into a node before halod, and stands between it and its disk (disk.ts). It records what each fsync has made safe,
 * and delays writes and fsyncs on demand. It talks to the run through files in the folder `TORTURE_DISK`.
 */
import fs from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { type Delays, delaysFile, FOLDER_VARIABLE, fileIdOf, ledgerFile, ledgerLine } from './disk.js';

const DELAYS_POLL_MS = 100;

const folder = process.env[FOLDER_VARIABLE]!;
const ledger = fs.openSync(ledgerFile(folder), 'a');
const { writeSync } = fs;

const readDelays = () => JSON.parse(fs.readFileSync(delaysFile(folder), 'utf8')) as Delays;
let delays = readDelays();
setInterval(() => {
  delays = readDelays();
}, DELAYS_POLL_MS).unref();

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** An fsync covers only what was written before it began. Returns the function that records its success. */
function beginSync(fd: number): () => void {
  const stats = fs.fstatSync(fd);
  const path = `/proc/self/fd/${fd}`;
  const lines = stats.isDirectory()
    ? fs.readdirSync(path).flatMap((name) => {
        const file = fs.statSync(join(path, name), { throwIfNoEntry: false });
        return file === undefined ? [] : ledgerLine('name', fileIdOf(file), 0);
      })
    : [ledgerLine('size', fileIdOf(stats), stats.size)];
  return () => void writeSync(ledger, lines.join(''));
}

for (const name of ['fsync', 'fdatasync'] as const) {
  const [inBackground, blocking] = [fs[name], fs[`${name}Sync`]];
  Object.assign(fs, {
    [name](fd: number, done: fs.NoParamCallback): void {
      const record = beginSync(fd);
      setTimeout(inBackground, delays.syncMs, fd, (error) => {
        if (error === null) record();
        done(error);
      });
    },
    [`${name}Sync`](fd: number): void {
      const record = beginSync(fd);
      block(delays.syncMs);
      blocking(fd);
      record();
    },
  });
}

const anyFile = await open(folder);
const handles = Object.getPrototypeOf(anyFile) as FileHandle;
await anyFile.close();
for (const name of ['sync', 'datasync'] as const) {
  const sync = handles[name];
  handles[name] = async function (this: FileHandle) {
    const record = beginSync(this.fd);
    await pause(delays.syncMs);
    await sync.call(this);
    record();
  };
}

fs.writeSync = (fd: number, ...rest: unknown[]): number => {
  if (delays.writeMs > 0 && fs.fstatSync(fd).isFile()) block(delays.writeMs);
  return Reflect.apply(writeSync, fs, [fd, ...rest]) as number;
};
syncBuiltinESMExports();
