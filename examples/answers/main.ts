/**
 * Starts two instances and a worker, and starts each again if it is killed: `npm run build && node dist/examples/answers/main.js`.
 * During an answer, reload the page, open the other instance, or `kill -9` one of the processes.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

const RESTART_DELAY_MS = 3_000;
const firstPort = Number(process.env['PORT'] ?? 3000);
const ports = [firstPort, firstPort + 1];
const urls = ports.map((port) => `http://127.0.0.1:${port}/halod`);
// The instances keep the jobs in memory, and a restarted one gets them from the other.
const shared = { ...process.env, HALOD_API_KEY: crypto.randomUUID(), HALOD_SEED: urls.join(), HALOD_DATA: 'false' };

/** Resolves once the program has printed that it is ready. */
async function run(name: string, args: readonly string[], env: object = {}): Promise<void> {
  const program = fileURLToPath(new URL(`${name}.js`, import.meta.url));
  const child = spawn(process.execPath, [program, ...args], {
    env: { ...shared, ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const kill = (): void => void child.kill('SIGKILL');
  process.once('exit', kill);
  child.once('exit', (code) => {
    process.off('exit', kill);
    if (code) process.exit(code);
    setTimeout(() => run(name, args, env), RESTART_DELAY_MS);
  });
  const [line] = await once(child.stdout, 'data');
  console.log(`${name}, process ${child.pid}: ${String(line).trim()}`);
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit());
await Promise.all(ports.map((PORT) => run('server', [], { PORT })));
await run('worker', urls);
