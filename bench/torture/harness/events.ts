/**
 * The app behind `--events-url`. It is down or refuses events at seeded times, and builds its picture of who is online from what
 * it accepts. Users of its own come and go all the time, so that every fault meets events that are on their way.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { Webhook } from 'standardwebhooks';
import { connect } from '../../../lib/client/index.js';
import type { PresenceEvent, Snapshot } from '../../../lib/core/features/presence/types.js';
import { OnlinePicture } from '../../../test/sim/presence/online-picture.js';
import { SeededRandom } from '../../../test/sim/world-random.js';
import type { ReaderPlan } from '../clients/plan.js';
import { until } from './cluster.js';
import type { TortureOutcome } from './outcome.js';

const GUESTS = 30;
const RANDOM_STREAMS = [11, 12];
const LOBBIES = 10;
/** One guest is replaced by a new one this often. */
const GUEST_INTERVAL_MS = 200;
/** Enough for clients to reconnect and for refused events to come again, and far less than the time between regular snapshots. */
const RIGHT_PICTURE_TIMEOUT_MS = 60_000;

type Reader = Pick<ReaderPlan, 'user' | 'channels'>;

interface Body {
  readonly events: readonly (PresenceEvent & { readonly slot: number })[];
  readonly snapshots?: readonly Snapshot[];
}

export class EventsApp {
  readonly #secret = `whsec_${randomBytes(32).toString('base64')}`;
  readonly #picture = new OnlinePicture();
  readonly #server = createServer((request, response) => {
    this.#handle(request).then(
      (status) => response.writeHead(status).end(),
      // the node has died while it sent the request
      () => response.destroy(),
    );
  });
  readonly #guests: (Reader & { readonly client: ReturnType<typeof connect> })[] = [];
  readonly #counts = { events: 0, snapshots: 0, refused: 0, badlySigned: 0 };
  #status = 204;
  #statusTimer: NodeJS.Timeout | undefined;
  #guestTimer: NodeJS.Timeout | undefined;

  /** Resolves with the options that make a node send its events here. */
  async listen(host: string): Promise<string[]> {
    await once(this.#server.listen(0, host), 'listening');
    const { port } = this.#server.address() as AddressInfo;
    return ['--events-url', `http://${host}:${port}/`, '--events-secret', this.#secret];
  }

  /** From now on guests come and go, and the app is down at times. */
  start(urls: readonly string[], seed: number): void {
    // two streams, so that neither depends on when the timer of the other runs
    const [random, statusRandom] = RANDOM_STREAMS.map((stream) => new SeededRandom(seed, stream)) as [
      SeededRandom,
      SeededRandom,
    ];
    const nextStatus = (): void => {
      this.#status = this.#status === 204 ? statusRandom.pick([503, 503, 400]) : 204;
      this.#statusTimer = setTimeout(nextStatus, statusRandom.between(500, this.#status === 204 ? 12_000 : 8_000));
    };
    nextStatus();
    let number = 0;
    this.#guestTimer = setInterval(() => {
      if (this.#guests.length >= GUESTS) void this.#guests.splice(random.below(GUESTS), 1)[0]!.client.close();
      const [user, channel] = [`guest${++number}`, `lobby:${1 + random.below(LOBBIES)}`];
      const client = connect([...urls], { user });
      client.on('error', () => undefined);
      client.subscribe(channel);
      this.#guests.push({ user, channels: [channel], client });
    }, GUEST_INTERVAL_MS);
  }

  /** Call it after the last fault. `readers`: all other clients that are still connected. */
  async finish(readers: readonly Reader[]): Promise<TortureOutcome> {
    this.#stopTimers();
    this.#status = 204;
    const truth = OnlinePicture.factsOf([...readers, ...this.#guests]);
    const startedAt = performance.now();
    const isRight = (): boolean => this.#picture.errors(truth).length === 0;
    // after the timeout, the differences are reported below
    await until('the right picture', RIGHT_PICTURE_TIMEOUT_MS, isRight).catch(() => undefined);
    const { events, snapshots, refused, badlySigned } = this.#counts;
    return {
      failures: this.#picture.errors(truth),
      figures: [
        { name: 'events that the app has accepted', value: events },
        { name: 'snapshots that the app has accepted', value: snapshots },
        { name: 'requests that the app has not accepted', value: refused },
        { name: 'requests with a wrong signature', value: badlySigned, goalMax: 0 },
        { name: "wait for the app's right picture of who is online", value: performance.now() - startedAt, unit: 'ms' },
      ],
    };
  }

  async close(): Promise<void> {
    this.#stopTimers();
    this.#server.close();
    this.#server.closeAllConnections();
    await Promise.all(this.#guests.map(({ client }) => client.close()));
  }

  #stopTimers(): void {
    clearTimeout(this.#statusTimer);
    clearInterval(this.#guestTimer);
  }

  /** Resolves with the status of the answer. */
  async #handle(request: IncomingMessage): Promise<number> {
    const json = await text(request);
    if (this.#status !== 204) {
      this.#counts.refused++;
      return this.#status;
    }
    let body: Body;
    try {
      body = new Webhook(this.#secret).verify(json, request.headers as Record<string, string>) as Body;
    } catch {
      this.#counts.badlySigned++;
      return 401;
    }
    const { events, snapshots = [] } = body;
    for (const event of events) this.#picture.onEvent(event, event.slot);
    for (const snapshot of snapshots) this.#picture.onSnapshot(snapshot);
    this.#counts.events += events.length;
    this.#counts.snapshots += snapshots.length;
    return 204;
  }
}
