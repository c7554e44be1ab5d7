/** nginx with the manual's configuration for embedded nodes, in which only the addresses are changed and TLS is removed. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RunningProcess } from '../../lib/cli/start/processes.js';
import { descendants } from '../harness/proc.js';
import { freePort, startServer } from '../harness/servers.js';
import { until } from '../torture/harness/cluster.js';

const EXAMPLE = 'examples/deploy/nginx-embedded.conf';
const RELOAD_TIMEOUT_MS = 30_000;
const CONNECTIONS_MAX = 19_000;

export interface Nginx {
  readonly url: string;
  readonly server: RunningProcess;
  /** Sends new connections to these ports. Open connections stay where they are. */
  switchTo(ports: readonly number[]): Promise<void>;
}

export async function startNginx(directory: string, upstreamPorts: readonly number[]): Promise<Nginx> {
  const port = await freePort();
  const file = join(directory, 'nginx.conf');
  const configure = (ports: readonly number[]) => {
    const site = readFileSync(EXAMPLE, 'utf8')
      .replace(/(server 10\S+ .*;\s+)+/, ports.map((each) => `server 127.0.0.1:${each} max_fails=0;\n`).join(''))
      .replace('listen 443 ssl http2;', `listen 127.0.0.1:${port};`)
      .replace(/ssl_certificate.*;/g, '');
    const limits = `worker_rlimit_nofile ${CONNECTIONS_MAX}; events { worker_connections ${CONNECTIONS_MAX}; }`;
    writeFileSync(file, `daemon off; pid nginx.pid; error_log stderr crit; ${limits} http { access_log off; ${site} }`);
  };
  configure(upstreamPorts);
  const server = await startServer(['nginx', '-p', directory, '-c', file], port);
  const isRetired = (pid: number) => readFileSync(`/proc/${pid}/cmdline`, 'latin1').includes('shutting down');
  return {
    url: `http://127.0.0.1:${port}`,
    server,
    async switchTo(ports) {
      configure(ports);
      server.kill('SIGHUP');
      await until('nginx reloads', RELOAD_TIMEOUT_MS, () => descendants(server.pid).some(isRetired));
    },
  };
}
