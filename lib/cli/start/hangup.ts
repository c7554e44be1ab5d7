/** SIGHUP, which by default ends a process. The commands that run nodes take it as a request to reload. */
import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';

const [STDIN, STDOUT, STDERR] = [0, 1, 2];

let handler: (() => void) | undefined;
let isPending = false;

/** Keeps SIGHUP from ending the process. A signal that arrives before `onHangup` is called is handled then. */
export function catchHangups(): void {
  const terminals = [STDIN, STDOUT, STDERR].filter((fd) => isatty(fd));
  // Node.js aborts at its exit if it cannot restore the settings of a terminal that is gone
  process.once('exit', () => {
    for (const fd of terminals) if (!isatty(fd)) closeSync(fd);
  });
  let hasLostTerminal = false;
  process.on('SIGHUP', () => {
    // both the shell and the kernel may send SIGHUP for a closed terminal, and a second SIGTERM would abort the drain
    if (hasLostTerminal) return;
    // A node ends when the window that shows its output is closed. With redirected output, as by nohup, it runs on.
    hasLostTerminal = terminals.some((fd) => fd !== STDIN && !isatty(fd));
    if (hasLostTerminal) process.kill(process.pid, 'SIGTERM');
    else if (handler === undefined) isPending = true;
    else handler();
  });
}

export function onHangup(handle: () => void): void {
  handler = handle;
  if (isPending) handle();
}
