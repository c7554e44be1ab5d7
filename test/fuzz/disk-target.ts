/** History files that a node reads when it starts: damaged ones, and intact ones whose records have impossible values. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { headerOf } from '../../lib/node/disk/header.js';
import { frameOf, recordsOf } from '../../lib/node/disk/records.js';
import { TestCluster } from '../core/cluster.js';
import { mutateBytes } from '../core/mutations.js';
import type { SeededRandom } from '../sim/world-random.js';
import type { FuzzTarget } from './target.js';

const RECORDS_PER_FILE = 32;
/** Valid records, to be changed at random. */
const TEMPLATE_COUNT = 512;
/** With the name and slot count of a `TestCluster`. */
const HEADER = frameOf(headerOf({ cluster: 'test', slots: 64 }));

export class DiskTarget implements FuzzTarget {
  readonly name = 'records on disk';
  readonly #random: SeededRandom;
  readonly #templates: Uint8Array[] = [];
  readonly #directory = mkdtempSync(join(tmpdir(), 'halod-fuzz-'));
  readonly #path = join(this.#directory, 'history-000001.log');

  constructor(random: SeededRandom) {
    this.#random = random;
    const cluster = new TestCluster();
    cluster.onWriting = (_, record) => this.#templates.push(record.slice());
    cluster.startAll(2);
    while (this.#templates.length < TEMPLATE_COUNT) {
      for (const node of cluster.nodes) cluster.publish(node, `room:${random.below(20)}`, 'x'.repeat(random.below(60)));
      cluster.run(5);
    }
  }

  prepare(): void {
    const random = this.#random;
    const from = random.below(this.#templates.length - RECORDS_PER_FILE);
    const records = this.#templates
      .slice(from, from + RECORDS_PER_FILE)
      .map((record) => frameOf(random.chance(0.5) ? mutateBytes(record, random) : record));
    const whole = Buffer.concat([HEADER, ...records]);
    writeFileSync(this.#path, random.chance(0.3) ? mutateBytes(whole, random) : whole);
  }

  send(): number {
    const cluster = new TestCluster();
    // gives the node a journal
    cluster.onWriting = () => undefined;
    cluster.start({ records: recordsOf(this.#path, () => undefined) });
    return RECORDS_PER_FILE;
  }

  close(): void {
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
