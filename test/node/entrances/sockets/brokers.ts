/** Starts RabbitMQ and Mosquitto on loopback, with their files in a temporary directory. */
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { freePort, SERVER_START_TIMEOUT_MS } from '../../../../bench/harness/servers.js';
import { type RunningProcess, startProcess } from '../../../../lib/cli/start/processes.js';
import { findProgram } from '../../../programs.js';

/** Debian's script on the PATH would switch to the user and the directories of the system's service. */
export const RABBITMQ = ['/usr/lib/rabbitmq/bin/rabbitmq-server'].find(existsSync);
export const MOSQUITTO = findProgram('mosquitto');

export class Broker {
  port = 0;
  readonly #directory = mkdtempSync(join(tmpdir(), 'halod-broker-'));
  readonly #processes: RunningProcess[] = [];

  async startMosquitto(): Promise<void> {
    this.port = await freePort();
    const config = this.#write('mosquitto.conf', `listener ${this.port} 127.0.0.1\nallow_anonymous true\n`);
    await this.#start([MOSQUITTO!, '-c', config], this.port);
  }

  async startRabbitMq(): Promise<void> {
    const [port, mapperPort, distributionPort] = [await freePort(), await freePort(), await freePort()];
    this.port = port;
    await this.#start(['epmd', '-address', '127.0.0.1', '-port', String(mapperPort)], mapperPort);
    await this.#start([RABBITMQ!], port, {
      HOME: this.#directory,
      ERL_EPMD_PORT: String(mapperPort),
      RABBITMQ_NODENAME: 'test@localhost',
      RABBITMQ_DIST_PORT: String(distributionPort),
      RABBITMQ_MNESIA_BASE: join(this.#directory, 'data'),
      RABBITMQ_LOG_BASE: this.#directory,
      RABBITMQ_CONFIG_FILE: this.#write(
        'rabbitmq.conf',
        `listeners.tcp = none\nstomp.listeners.tcp.1 = 127.0.0.1:${port}\n`,
      ),
      RABBITMQ_ENABLED_PLUGINS_FILE: this.#write('plugins', '[rabbitmq_stomp].\n'),
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}',
    });
  }

  async stop(): Promise<void> {
    // each leads a process group, which has the programs that its script has started too
    for (const { pid } of this.#processes.filter((each) => each.running())) process.kill(-pid, 'SIGKILL');
    await Promise.all(this.#processes.map(({ exited }) => exited));
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  }

  #write(name: string, text: string): string {
    writeFileSync(join(this.#directory, name), text);
    return join(this.#directory, name);
  }

  async #start(command: readonly string[], port: number, environment?: Record<string, string>): Promise<void> {
    const log: string[] = [];
    const onLine = (line: string): void => void log.push(line);
    const server = startProcess(command, { environment, onLine, onLog: onLine });
    this.#processes.push(server);
    for (
      const end = performance.now() + SERVER_START_TIMEOUT_MS;
      server.running() && performance.now() < end;
      await pause(50)
    ) {
      const socket = connect(port, '127.0.0.1');
      const isUp = await once(socket, 'connect').catch(() => false);
      socket.destroy();
      if (isUp) return;
    }
    throw new Error(
      `${command[0]} ${server.running() ? 'did not listen in time' : 'has exited'}:\n${log.slice(-20).join('\n')}`,
    );
  }
}
