/** Starts nginx or Caddy with an example configuration, in which only addresses and TLS are changed. */
import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { freePort } from '../../bench/harness/servers.js';
import { until } from '../../bench/torture/harness/cluster.js';
import { findProgram } from '../needs.js';
import { PATIENCE_MS } from '../process/started.js';

export interface ExampleProxy {
  readonly program: string;
  /** The example configuration for it, in examples/deploy. */
  readonly fileName: string;
  /** Puts the addresses of this test into the text of the example. */
  readonly configure: (example: string, port: number, nodes: readonly string[]) => string;
  readonly args: (directory: string, file: string) => string[];
}

export const NGINX: ExampleProxy = {
  program: 'nginx',
  fileName: 'nginx.conf',
  configure(example, port, nodes) {
    const servers = nodes.map((node) => `server ${node} max_fails=0;`).join(' ');
    const site = example
      .replace(/(server 10\S+ .*;\s+)+/, `${servers}\n`)
      .replace('listen 443 ssl http2;', `listen 127.0.0.1:${port};`)
      .replace(/ssl_certificate.*;/g, '');
    return `daemon off; pid nginx.pid; error_log stderr; events {} http { access_log off; ${site} }`;
  },
  args: (directory, file) => ['-p', directory, '-c', file],
};

export const CADDY: ExampleProxy = {
  program: 'caddy',
  fileName: 'Caddyfile',
  configure: (example, port, nodes) =>
    `{\n  admin off\n  default_bind 127.0.0.1\n  grace_period 100ms\n}\n${example
      .replace('{$SITE:localhost}', `http://127.0.0.1:${port}`)
      .replace(/dynamic a [^}]*:localhost\} 7400 \{[^}]*\}/, `to ${nodes.join(' ')}`)}`,
  args: (_directory, file) => ['run', '--adapter', 'caddyfile', '--config', file],
};

export const NGINX_FOR_APPS: ExampleProxy = { ...NGINX, fileName: 'nginx-embedded.conf' };

/** As the example was in earlier releases: fewer paths, and nothing for an EventSource. */
export const EARLIER_NGINX: ExampleProxy = {
  ...NGINX,
  configure: (example, ...rest) =>
    NGINX.configure(
      example
        .replace(/location ~ \S+/, () => 'location ~ ^/v1/(ws|subscribe|poll|publish|history/.+|presence/.+)$')
        .replace(/error_page .*/, ''),
      ...rest,
    ),
};

export async function startProxy(
  t: ExecutionContext,
  proxy: ExampleProxy,
  nodes: readonly { readonly url: string }[],
): Promise<{ url: string }> {
  const directory = await mkdtemp(join(tmpdir(), 'halod-proxy-'));
  const port = await freePort();
  const example = await readFile(`examples/deploy/${proxy.fileName}`, 'utf8');
  const addresses = nodes.map((node) => new URL(node.url).host);
  const file = join(directory, proxy.fileName);
  await writeFile(file, proxy.configure(example, port, addresses));
  const child = spawn(findProgram(proxy.program)!, proxy.args(directory, file), {
    stdio: 'ignore',
    env: { ...process.env, HOME: directory },
  });
  const ended = new Promise((resolve) => child.once('close', resolve));
  t.teardown(async () => {
    child.kill();
    await ended;
    await rm(directory, { recursive: true });
  });
  const url = `http://127.0.0.1:${port}`;
  const hasStartedOrEnded = () => fetch(url).then(Boolean, () => child.exitCode !== null);
  await until(`${proxy.program} answers`, PATIENCE_MS, hasStartedOrEnded);
  t.is(child.exitCode, null, `${proxy.program} refused its configuration`);
  return { url };
}
