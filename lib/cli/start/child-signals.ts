/** On Windows, a signal ends a child process at once. So a parent sends it as a message there, and the child can drain. */
import type { ChildProcess } from 'node:child_process';
import cluster from 'node:cluster';

export const SIGNALS_ARE_MESSAGES = process.platform === 'win32';

export function signalChild(child: ChildProcess, signal: NodeJS.Signals): void {
  if (!SIGNALS_ARE_MESSAGES) child.kill(signal);
  // the callback ignores the error of a child that has just ended
  else if (signal !== 'SIGKILL' && child.connected) child.send({ halodSignal: signal }, () => undefined);
  else child.kill('SIGKILL');
}

export function receiveSignals(): void {
  if (!SIGNALS_ARE_MESSAGES) return;
  process.on('message', (message) => {
    const signal = (message as { halodSignal?: NodeJS.Signals } | null)?.halodSignal;
    if (signal !== undefined) process.emit(signal, signal);
  });
  // the listener must not keep the process running
  if (!cluster.isWorker) process.channel?.unref();
}
