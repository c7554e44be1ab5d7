/** Is loaded into a node before halod, and puts its wall clock forward by the ms in the file `TORTURE_CLOCK`. */
import { readFileSync } from 'node:fs';

const POLL_MS = 100;

const readOffset = (): number => Number(readFileSync(process.env.TORTURE_CLOCK!, 'utf8'));
let offsetMs = readOffset();
setInterval(() => {
  offsetMs = readOffset();
}, POLL_MS).unref();

const { now } = Date;
Date.now = () => now() + offsetMs;
