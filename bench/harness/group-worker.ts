/** A worker in a process of its own, with the official client of halod or of JetStream. It parses each message, and acknowledges it. */
import { AckPolicy, jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { publisher } from '../../lib/client/index.js';
import type { GroupInfo } from '../../lib/wire/client/groups.js';
import { STREAM } from '../peers/wires/jetstream.js';
import type { Endpoint } from '../peers/wires/wire.js';
import { exposeToParent } from './remote.js';

const GROUP = 'work';
/** Messages that a worker fetches at once. */
const BATCH = 1_000;

export interface GroupWorker {
  start(): Promise<void>;
  stop(): Promise<void>;
  /** Since the last start. */
  handled(): number;
  /** Messages that the cluster has no acknowledgement for. */
  lag(): Promise<number>;
}

let handled = 0;

async function halodWorker({ host, port }: Endpoint): Promise<GroupWorker> {
  const url = `http://${host}:${port}`;
  const app = publisher(url);
  const consume = () => app.consume(GROUP, { match: '@u*' }, () => handled++, { limit: BATCH });
  let worker = consume();
  await worker.ready();
  await worker.close();
  return {
    async start() {
      handled = 0;
      worker = consume();
    },
    stop: () => worker.close(),
    handled: () => handled,
    lag: async () => ((await (await fetch(`${url}/v1/groups/${GROUP}`)).json()) as GroupInfo).lag,
  };
}

async function jetstreamWorker({ host, publishPort }: Endpoint): Promise<GroupWorker> {
  const connection = await connect({ servers: `${host}:${publishPort}` });
  // by default only 1,000 messages may be unacknowledged, which two workers would have to share
  const config = { ack_policy: AckPolicy.Explicit, num_replicas: 3, mem_storage: true, max_ack_pending: -1 };
  await (await jetstreamManager(connection)).consumers.add(STREAM, { durable_name: GROUP, ...config });
  const consumer = await jetstream(connection).consumers.get(STREAM, GROUP);
  let messages: Awaited<ReturnType<typeof consumer.consume>>;
  return {
    async start() {
      handled = 0;
      messages = await consumer.consume({
        max_messages: BATCH,
        callback(message) {
          message.json();
          handled++;
          message.ack();
        },
      });
    },
    stop: async () => void (await messages.close()),
    handled: () => handled,
    lag: () => consumer.info().then((info) => info.num_pending + info.num_ack_pending),
  };
}

// only NATS has a port for publishers
exposeToParent((endpoint: Endpoint) => (endpoint.publishPort ? jetstreamWorker : halodWorker)(endpoint));
