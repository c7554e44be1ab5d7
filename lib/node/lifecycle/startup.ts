/** Opens what a node needs before it can run a core: its ports, its identity, its disk, its keys and its sources. */

import { budgetWarnings, machineMemory } from '../../config/machine-memory.js';
import type { NodeId } from '../../wire/ids.js';
import { Disk } from '../disk/disk.js';
import type { JournalFilesEvents } from '../disk/journal-files.js';
import { type Identity, loadIdentity } from '../peers/identity.js';
import { createLog, type Log } from '../process/log.js';
import { platformWarnings } from '../process/platform-warnings.js';
import type { Sources } from '../services/sources/sources.js';
import { linkSecrets } from './core-options.js';
import { type AllContexts, createContext, type NodeParts } from './parts.js';
import { waitForPredecessor } from './predecessor.js';

/** The result of a complete startup. */
export interface Opened {
  readonly identity: Identity;
  readonly url: string;
  /** The links read this list at each handshake, so a reload changes it in place. */
  readonly linkSecrets: Uint8Array[];
  readonly disk: Disk;
  readonly context: AllContexts;
  readonly sources: Sources | null;
}

interface Self {
  readonly id: NodeId;
  readonly url: string;
  readonly log: Log;
}

export class Startup {
  readonly #parts: NodeParts;
  #awaitedRelease: string | null = null;
  #listening: Promise<string> | null = null;
  #self: Self | null = null;
  #disk: Disk | null = null;
  /** The latest step that writes to the node's directory. */
  #writing: Promise<unknown> = Promise.resolve();

  constructor(parts: NodeParts) {
    this.#parts = parts;
  }

  /** Null until the node listens and has loaded its identity. */
  get self(): Self | null {
    return this.#self;
  }

  get disk(): Disk | null {
    return this.#disk;
  }

  /** Completes the sentence "this node waits for …". */
  get awaited(): string {
    return (
      this.#awaitedRelease ??
      (this.#self === null ? 'its server to listen; await its calls only after that' : 'its data and keys to load')
    );
  }

  async waitForPredecessor(isClosed: () => boolean): Promise<void> {
    const { options, warnings, notice } = this.#parts;
    await waitForPredecessor(options, {
      isClosed,
      onWait: (awaited) => {
        this.#awaitedRelease = awaited;
        notice(`this node waits for ${awaited}`);
      },
      onLongWait: (awaited) =>
        warnings.warn(`this node waits for ${awaited}; unless it replaces that process, it needs its own`),
    });
    this.#awaitedRelease = null;
  }

  /** @throws Error, for example if the port is taken or a file cannot be read */
  async open(): Promise<Opened> {
    const { options, listeners, accessControl, warnings, starter, lifecycle } = this.#parts;
    starter.dataChoice?.checkStart();
    this.#listening = listeners.listen();
    const [identity, url] = await Promise.all([this.#write(() => loadIdentity(options)), this.#listening]);
    const { id } = identity;
    this.#self = { id, url, log: createLog(id, (text) => warnings.alarm(text, id)) };
    for (const text of budgetWarnings(options, machineMemory())) warnings.warn(text);
    const disk = await this.#write(async () => {
      this.#disk = await this.#openDisk();
      return this.#disk;
    });
    await accessControl.start();
    for (const text of starter.optionWarnings ?? []) warnings.warn(text);
    for (const text of platformWarnings()) warnings.warn(text);
    const context = createContext(this.#parts, identity, url);
    const sources = options.sources.length > 0 ? await this.#loadSources(context) : null;
    await listeners.prepare(context, { accept: (ws, request) => lifecycle.run.links.accept(ws, request) });
    return { identity, url, linkSecrets: linkSecrets(options, (text) => warnings.warn(text)), disk, context, sources };
  }

  /** Follows an `open` that has failed, or during which the node was closed. */
  async undo(): Promise<void> {
    const { listeners, pinger, accessControl } = this.#parts;
    await this.releaseFiles();
    await listeners.close();
    // if loading the identity failed quickly, the port may only open after this
    this.#listening?.then(() => listeners.close()).catch(() => undefined);
    pinger.stop();
    accessControl.stop();
  }

  /** Afterwards another node can use the directory, even if the rest of this startup is still under way. */
  async releaseFiles(): Promise<void> {
    await Promise.allSettled([this.#writing]);
    await this.#disk?.close();
  }

  #write<T>(step: () => Promise<T>): Promise<T> {
    if (this.#parts.lifecycle.isStopped) throw new Error('the node was closed');
    const writing = step();
    this.#writing = writing;
    return writing;
  }

  #openDisk(): Promise<Disk> {
    const { options, stats, log, warnings, scheduler, lifecycle, starter } = this.#parts;
    const events: JournalFilesEvents = {
      onWarning: (text, isAlarm) => (isAlarm ? log('alarm', text) : warnings.warn(text)),
      onFailure: (error) => lifecycle.onFailure(error),
      onSynced: () => scheduler.requestFlush(),
      onAppended: (slowWriteMs) => scheduler.onWrite(slowWriteMs, lifecycle.run.core.slices),
    };
    return Disk.open(options, stats, events, starter.hasDefaultMemory);
  }

  async #loadSources(context: AllContexts): Promise<Sources> {
    const { Sources } = await import('../services/sources/sources.js');
    return Sources.load(context, (text, key) => this.#parts.warnings.warn(text, key));
  }
}
