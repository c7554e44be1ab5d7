/** `pm2 reload` stops an old process as soon as the new one listens, which is before its node has copied anything. */
import { type NodeOptions, OptionError } from '../../../config/options.js';

/** After `listen_timeout`, which is 3 s by default, PM2 stops the old process even if the new one is not ready. */
const LISTEN_TIMEOUT_MS_MIN = 30_000;

/** PM2 passes its settings to a process as environment variables. @throws OptionError if a reload would lose data */
export function checkPm2({ data }: Pick<NodeOptions, 'data'>, env: NodeJS.ProcessEnv): void {
  if (data !== '' || env['pm_id'] === undefined || env['exec_mode'] !== 'cluster_mode') return;
  if (env['wait_ready'] === 'true' && Number(env['listen_timeout']) >= LISTEN_TIMEOUT_MS_MIN) return;
  throw new OptionError(
    'data',
    "data: `pm2 reload` would lose all messages, keys and jobs; give each process a directory, or set `wait_ready: true` and `listen_timeout: 120000` in PM2's configuration, and call process.send('ready') once the node serves",
  );
}
