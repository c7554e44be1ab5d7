/**
 * The demo: as many nodes on this machine as the load needs, a chat with many users, and a page that every node serves. The page
 * shows which node serves each user, sets the load, and adds, drains and kills nodes. `npm run demo -- --help` lists the options.
 */
import { fileURLToPath } from 'node:url';
import { Command, InvalidArgumentError } from 'commander';
import { reportFailure } from '../../lib/cli/output.js';
import { Scaler } from '../../lib/cli/scaler.js';
import { connect } from '../../lib/client/index.js';
import { startControl } from './control.js';
import { StoryFeed } from './feed.js';
import { Fleet } from './fleet.js';
import { Incidents } from './incidents.js';
import { Ledger } from './ledger.js';
import { NODES_MAX, PULSE_CHANNEL, type Pulse, USERS_MAX, USERS_MIN } from './page/pulse.js';
import { People } from './people.js';
import { Talk } from './talk.js';

const PULSE_INTERVAL_MS = 250;
/** Speakers who enter a room before the chat starts; the others enter with their first message. */
const FIRST_SPEAKERS_PER_ROOM = 6;
/** With this many, `USERS_MAX` users need `NODES_MAX` nodes, which a laptop can run. */
const USERS_PER_NODE = 42;
/** Few enough that each slot is visible on the page. */
const SLOTS = 1_024;

const NODE_FLAGS = ['--preset', 'local', '--slots', String(SLOTS), '--target-clients', String(USERS_PER_NODE)];
const PAGE = fileURLToPath(new URL('./page', import.meta.url));

interface DemoOptions {
  readonly port: number;
  readonly nodes: number;
  readonly users: number;
  readonly speed: number;
  readonly feed: boolean;
  readonly log: readonly string[];
}

const command = new Command('npm run demo --')
  .description(
    'halod nodes on this machine, as many as the load needs, a chat that runs through them, and a page to watch it.',
  )
  .option(
    '--port <PORT>',
    'port of the first node; if it is taken, the system picks a free one',
    wholeNumber(0, 65_535),
    7400,
  )
  .option('--nodes <N>', 'nodes to start with', wholeNumber(1, NODES_MAX), 1)
  .option('--users <N>', 'users to start with; a slider changes their number', wholeNumber(USERS_MIN, USERS_MAX), 100)
  .option('--log <FILE>', 'play this chat log instead of the built-in one; repeatable, one room per file', collect, [])
  .option(
    '--speed <N>',
    'messages per second at the start, in all rooms together; more users send more',
    wholeNumber(1, 500),
    4,
  )
  .option('--no-feed', 'only you write; the simulated users stay silent');

async function run(options: DemoOptions): Promise<void> {
  const feed = options.log.length > 0 ? await StoryFeed.read(options.log) : StoryFeed.story();
  const ledger = new Ledger();
  const incidents = new Incidents();
  const fleet = new Fleet({
    port: options.port,
    options: [...NODE_FLAGS, '--assets', PAGE],
    onChange: (node, exit) => incidents.onNodeChange(node, exit, people.servedBy(node.number)),
  });
  const people = new People(options.users, fleet, ledger, incidents);
  const startedAt = performance.now();
  for (let i = 0; i < options.nodes; i++) await fleet.start();
  // publishes what no user says: who joins or leaves, and the state for the page
  const announcer = connect(fleet.urls());
  const talk = new Talk(feed, people, announcer, options.speed);
  const control = await startControl({
    urls: () => fleet.urls(),
    add: () => fleet.add(),
    drain: (node) => fleet.drain(node),
    kill: (node) => {
      incidents.onKill(fleet.checkRemovable(node), people.servedBy(node));
      fleet.kill(node);
    },
    setUsers: (users) => {
      fleet.followLoad();
      people.wanted = Math.min(USERS_MAX, Math.max(USERS_MIN, users));
      talk.perSecond = (options.speed * people.wanted) / options.users;
    },
  });
  const url = `http://127.0.0.1:${control.port}/#control=${control.port}.${control.key}`;
  const seconds = ((performance.now() - startedAt) / 1_000).toFixed(1);
  print(
    `${options.nodes} ${options.nodes === 1 ? 'node is' : 'nodes are'} up after ${seconds} s; more start as users connect`,
  );
  for (const node of fleet.nodes()) print(`  node ${node.name}  ${node.url}  pid ${node.pid}`);
  print(
    `\n  Open  ${url}\n\nEach node also serves the console, for example at ${fleet.urls()[0]}/console\nCtrl-C ends the demo.`,
  );

  const pulseTimer = setInterval(() => {
    people.adjustCount(feed.rooms);
    const state: Pulse = {
      rooms: feed.rooms,
      nodes: fleet.nodes(),
      starting: fleet.starting,
      minimum: fleet.minimum,
      users: people.list(),
      load: { users: people.wanted, perSecond: options.feed ? talk.perSecond : 0 },
      totals: ledger.totals(performance.now()),
      events: incidents.latest(),
    };
    // A failure does not matter, because the next state replaces this one.
    announcer.publish(PULSE_CHANNEL, state).catch(() => {});
  }, PULSE_INTERVAL_MS);
  const scaler = new Scaler(fleet, {
    get min() {
      return fleet.minimum;
    },
    max: NODES_MAX,
    onDecision: (from, to, why) =>
      incidents.onScaling(from, to, to > from && to === fleet.minimum ? 'added by hand' : why),
    onError: (message) => print(message),
  });
  scaler.run();
  const nicks = feed.rooms.flatMap((room) => feed.nicks(room, FIRST_SPEAKERS_PER_ROOM).map((nick) => ({ nick, room })));
  await Promise.all(nicks.map(({ nick, room }) => people.enter(nick, room)));
  if (options.feed) talk.start();

  await new Promise<void>((resolve) => {
    process.once('SIGINT', resolve);
    process.once('SIGTERM', resolve);
  });
  scaler.stop();
  clearInterval(pulseTimer);
  talk.stop();
  control.close();
  const totals = ledger.totals(performance.now());
  print(
    `\n${totals.published} published, ${totals.delivered} delivered, ${totals.missing} missing, ${totals.repeated} repeated, ${totals.moved} moves`,
  );
  fleet.stop();
  process.exit(0);
}

function wholeNumber(min: number, max: number) {
  return (text: string): number => {
    const n = /^\d{1,6}$/.test(text) ? Number(text) : Number.NaN;
    if (!(n >= min && n <= max)) throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.`);
    return n;
  };
}

function collect(value: string, previous: readonly string[]): string[] {
  return [...previous, value];
}

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

try {
  await run(command.parse().opts<DemoOptions>());
} catch (error) {
  process.exitCode = reportFailure(error, 'text');
}
