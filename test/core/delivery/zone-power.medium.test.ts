/** A power failure of one zone loses nothing. If a further fault may have lost messages, readers get a gap. */
import test from 'ava';
import type { JournalDamage } from '../../../lib/core/log/ports.js';
import { MemoryJournal } from '../../sim/memory-journal.js';
import { KeyedCluster } from '../log/keyed-cluster.js';

const WHOLE = { damagedPlaces: 0, hasLostRecords: false, acceptsHoles: false };
const TORN = { ...WHOLE, damagedPlaces: 1, hasLostRecords: true };
const HISTORY = { messages: 1_000, bytes: 1_000_000, ageMs: 3_600_000 };
const ROOMS = Array.from({ length: 16 }, (_, i) => `room:${i}`);

/** Nodes 0 and 1 are in the east. The disks sync only what a node waits for. */
class Zones extends KeyedCluster {
  readonly #journals: MemoryJournal[] = [];
  readonly #zones: readonly string[];

  constructor(others = ['west'], acks = 2) {
    super(0, { history: HISTORY, acks, journalBytesMin: 1e9 }, { hasDisks: true });
    this.#zones = ['east', 'east', ...others];
    for (const index of this.#zones.keys()) this.powerOn(index);
    this.rejoin();
    for (const journal of this.#journals) journal.isSlow = true;
  }

  /** The constructor starts the nodes, each in its zone. */
  override startAll(): void {}

  /** Without `damage`, the node starts with no history. */
  powerOn(index: number, damage?: JournalDamage): void {
    const journal = new MemoryJournal(damage && this.#journals[index]!.files);
    this.#journals[index] = journal;
    const options = { channels: this.channels, slots: 16, zone: this.#zones[index]!, seeds: index === 0 ? [] : [0] };
    this.start({ ...options, journal, ...(damage && { damage, records: journal.records() }) }, index);
  }

  powerOff(indexes: readonly number[], ms = 3_000): void {
    for (const index of indexes) {
      this.kill(this.nodes[index]!);
      this.#journals[index]!.loseUnsynced();
    }
    for (const { index } of this.live) {
      this.#journals[index]!.sync();
      this.#journals[index]!.finishSync();
      this.#journals[index]!.isSlow = false;
    }
    this.dropsFramesSilently = false;
    this.heal();
    this.run(ms);
  }

  /** Publishes to each room, and returns the number of fsyncs that the acknowledgements took. */
  fill({ isEastAlone = false } = {}): number {
    if (isEastAlone) {
      this.isolate(...this.nodes.filter(({ index }) => this.#zones[index] === 'east'));
      this.run(5_000);
    }
    const sent = ROOMS.map((room) => this.publish(this.nodes[0]!, room, 'text'));
    let syncs = 0;
    for (let step = 0; !sent.every(({ result }) => result?.ok); step++) {
      if (step === 100) throw new Error('the messages were not acknowledged');
      for (const node of this.live) {
        if (this.#journals[node.index]!.finishSync()) syncs++;
        node.needsFlush = true;
      }
      this.run(50);
    }
    return syncs;
  }

  /** The number of rooms that lack their message, and of those with a gap. */
  outcome(): { lost: number; gaps: number } {
    this.rejoin();
    const pages = ROOMS.map((room) => this.page(this.live[0]!, 'start', room, 50));
    const lost = pages.filter(({ entries }) => entries.length === 0).length;
    return { lost, gaps: pages.filter(({ gap }) => gap).length };
  }
}

for (const others of [['west'], ['west', 'west'], ['west', 'west', 'east']]) {
  test(`a zone of a cluster of ${others.length + 2} returns from a power failure with all messages`, (t) => {
    for (const [first, second] of [
      [TORN, TORN],
      [TORN, WHOLE],
      [WHOLE, TORN],
    ]) {
      for (const [downMs, apartMs] of [
        [10, 0],
        [10, 3_000],
        [3_000, 0],
        [3_000, 3_000],
      ] as const) {
        const cluster = new Zones(others);
        t.is(cluster.fill(), 0);
        cluster.powerOff([0, 1], downMs);
        cluster.powerOn(0, first);
        cluster.run(apartMs);
        cluster.powerOn(1, second);
        t.is(cluster.outcome().lost, 0, `down for ${downMs} ms, ${apartMs} ms apart`);
      }
    }
  });
}

test('what a zone has acknowledged alone survives its power failure', (t) => {
  for (const damage of [TORN, WHOLE]) {
    const cluster = new Zones();
    cluster.fill({ isEastAlone: true });
    cluster.powerOff([0, 1]);
    for (const index of [0, 1]) cluster.powerOn(index, damage);
    t.deepEqual(cluster.outcome(), { lost: 0, gaps: damage === TORN ? ROOMS.length : 0 });
  }
});

test('a cluster that has only one zone waits for no fsync, and reports its damage', (t) => {
  const cluster = new Zones(['east']);
  t.is(cluster.fill(), 0);
  cluster.powerOff([0, 1]);
  for (const index of [0, 1]) cluster.powerOn(index, TORN);
  t.is(cluster.outcome().gaps, ROOMS.length);
});

const FURTHER_FAULTS: Record<string, (cluster: Zones) => void> = {
  'stays away': () => undefined,
  'returns without history': (cluster) => cluster.powerOn(1),
  'is damaged too': (cluster) => cluster.powerOn(1, TORN),
  'stays away, and the first is down again for minutes': (cluster) => {
    cluster.powerOff([0], 120_000);
    cluster.powerOn(0, WHOLE);
  },
};

for (const [name, strike] of Object.entries(FURTHER_FAULTS)) {
  test(`readers get a gap if the second node of the zone ${name}`, (t) => {
    const cluster = new Zones();
    cluster.fill({ isEastAlone: true });
    cluster.powerOff([0, 1]);
    cluster.powerOn(0, TORN);
    cluster.run(2_000);
    strike(cluster);
    t.is(cluster.outcome().gaps, ROOMS.length);
  });
}

test('readers get a gap if the other zone has lost its power too, even if its files look whole', (t) => {
  for (const aheadMs of [0, 20_000]) {
    const cluster = new Zones();
    cluster.fill();
    cluster.powerOff([0, 1, 2]);
    cluster.powerOn(2, WHOLE);
    cluster.run(aheadMs);
    for (const index of [0, 1]) cluster.powerOn(index, TORN);
    t.deepEqual(cluster.outcome(), { lost: ROOMS.length, gaps: ROOMS.length });
  }
});

test('readers get a gap if the damaged nodes are in two zones, or if acks is 1', (t) => {
  for (const [indexes, acks] of [
    [[0, 2], 2],
    [[0, 1], 1],
  ] as const) {
    const cluster = new Zones(['west', 'west'], acks);
    cluster.fill();
    cluster.powerOff(indexes);
    for (const index of indexes) cluster.powerOn(index, TORN);
    t.is(cluster.outcome().gaps, ROOMS.length);
  }
});
