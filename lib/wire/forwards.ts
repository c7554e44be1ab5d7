/**
 * Publishes that are forwarded to the owner, and the answers to them. Those of one turn for one peer are packed together. They
 * have a binary format of their own, because most messages in a cluster are forwarded once, and MessagePack took 2 µs more for
 * each.
 *
 *   forwards  (flags|hops  [kind]  req−previous  channel  [user]  [publisher]  [seq]  [id]  age  data)*
 *             `req` is the sender's number for a publish, which the answer repeats. Only the difference to the previous `req` is
 *             sent; it is 0 for an ephemeral message, which is not answered. If an ephemeral message is only for the readers on
 *             one node, `publisher` is the id of that node and `seq` is 1.
 *   answers   (req−previous(zigzag)  copies×4 + isDelegated×2 + hasId  position  [id])*
 *             a refusal has 0 in place of the second number, and then the error's code and message
 */
import { ByteReader, ByteWriter, isPosition, malformed } from './bytes.js';
import type { Data } from './client.js';
import { type AppendResult, messageIdOf, type NewMessage } from './entry.js';
import { ERRORS, type ErrorCode } from './errors.js';
import { isDataText } from './json-check.js';
import { LIMITS } from './limits.js';
import { MESSAGE_KINDS, type MessageKind } from './message-kind.js';

// the flags of a publish; the two lowest bits are `hops`
const HOPS_MASK = 3;
/** The publisher is that of the previous publish, and is not repeated. */
const SAME_PUBLISHER = 4;
/** The id is `<publisher>.<seq>`. */
const DERIVED_ID = 8;
const DATA_IS_BYTES = 16;
const DATA_IS_ASCII = 32;
const HAS_USER = 64;
const HAS_KIND = 128;

/** Room for everything in a forwarded publish except its data. */
const FIELDS_BYTES_MAX = 2_048;
/** The message of a refusal. */
const REFUSAL_BYTES_MAX = 4_096;

/** Nodes of 1.0.0-rc.1 close the link at a code that they do not know. No owner has another use for this one. */
const DELETED_BETWEEN_NODES = 'bad-id';

export interface ForwardedPublish extends NewMessage {
  /** Number of nodes that have already forwarded it. */
  readonly hops: number;
}

export class ForwardsWriter extends ByteWriter {
  #req = 0;
  #publisher = '';

  override clear(): void {
    super.clear();
    this.#req = 0;
    this.#publisher = '';
  }

  /**
   * `req`: the sender's number for this publish, larger than for the previous one; an ephemeral message needs none. `ageMs`: the
   * time since the first attempt to publish it.
   */
  add(publish: ForwardedPublish, req: number, ageMs: number): void {
    const { channel, user, explicitId, publisher, data, kind } = publish;
    this.reserve(FIELDS_BYTES_MAX + data.length * 3);
    const flagsAt = this.at++;
    // this node forwards it too
    let flags = publish.hops + 1;
    if (kind !== undefined) {
      flags |= HAS_KIND;
      this.uint(MESSAGE_KINDS.indexOf(kind) + 1);
    }
    this.uint(kind === 'ephemeral' ? 0 : req - this.#req);
    if (kind !== 'ephemeral') this.#req = req;
    this.text(channel);
    if (user !== '') {
      flags |= HAS_USER;
      this.text(user);
    }
    if (publisher === this.#publisher) flags |= SAME_PUBLISHER;
    else this.text(publisher);
    this.#publisher = publisher;
    if (publisher !== '') this.uint(publish.seq);
    if (explicitId === '') flags |= DERIVED_ID;
    else this.text(explicitId);
    this.uint(ageMs);
    const form = this.putData(data);
    if (form === 'ascii') flags |= DATA_IS_ASCII;
    else if (form === 'bytes') flags |= DATA_IS_BYTES;
    this.buffer[flagsAt] = flags;
  }
}

/** The publisher that was read last. If the next batch begins with the same one, it needs no new string. */
let lastPublisher = '';

/** Call `next` until it returns false. After each call the fields are those of one publish. */
export class ForwardsReader extends ByteReader implements ForwardedPublish {
  req = 0;
  /** Number of nodes that have forwarded it, including the sender. */
  hops = 0;
  channel = '';
  user = '';
  explicitId = '';
  publisher = '';
  seq = 0;
  ageMs = 0;
  data: Data = '';
  kind: MessageKind | undefined;

  /** @throws Error if the bytes are malformed */
  next(): boolean {
    if (this.atEnd) return false;
    const flags = this.byte();
    this.hops = flags & HOPS_MASK;
    this.kind = flags & HAS_KIND ? (MESSAGE_KINDS[this.uint() - 1] ?? malformed('kind')) : undefined;
    this.req += this.uint();
    this.channel = this.text(LIMITS.channelBytesMax);
    this.user = flags & HAS_USER ? this.text(LIMITS.userBytesMax) : '';
    if (!(flags & SAME_PUBLISHER)) this.publisher = this.publisherName(lastPublisher);
    lastPublisher = this.publisher;
    this.seq = this.publisher === '' ? 0 : this.uint();
    this.explicitId = flags & DERIVED_ID ? '' : this.text(LIMITS.messageIdBytesMax);
    if (this.channel === '' || this.hops === 0) malformed('forward');
    if (this.publisher === '' ? this.explicitId === '' : this.seq === 0) malformed('id');
    this.ageMs = this.uint();
    this.data = this.takeData(flags & DATA_IS_ASCII ? 'ascii' : flags & DATA_IS_BYTES ? 'bytes' : 'utf8');
    return true;
  }

  /** The answer to a publish with invalid data; null if it is valid. It does not cost the link, because older nodes forward some. */
  get refusal(): AppendResult | null {
    if (typeof this.data !== 'string' || isDataText(this.data)) return null;
    const message = `data is not valid JSON, or is nested deeper than ${LIMITS.jsonDepthMax} levels`;
    return { ok: false, code: 'bad-request', message };
  }
}

export class AnswersWriter extends ByteWriter {
  #req = 0;

  override clear(): void {
    super.clear();
    this.#req = 0;
  }

  /**
   * `requestedId`: the id in the publish; the answer contains an id only if it is another one, which no owner sends at present.
   * `isDelegated`: the publish has succeeded if the receiver has stored the entry at this position, because its own copy
   * completes the `acks`. Such an answer must follow the message with that entry.
   */
  add(req: number, requestedId: string, result: AppendResult, isDelegated: boolean): void {
    this.reserve(LIMITS.positionBytesMax + REFUSAL_BYTES_MAX);
    this.zigzag(req - this.#req);
    this.#req = req;
    if (!result.ok) {
      this.uint(0);
      this.text(result.code === 'deleted' ? DELETED_BETWEEN_NODES : result.code);
      // a character takes up to three bytes
      this.text(result.message.slice(0, REFUSAL_BYTES_MAX / 3));
      return;
    }
    const { id } = result;
    this.uint(result.copies * 4 + (isDelegated ? 2 : 0) + (id === requestedId ? 0 : 1));
    this.text(result.position);
    if (id !== requestedId) this.text(id);
  }
}

/** Call `next` until it returns false. After each call, `req` and `resultFor` are those of one answer. */
export class AnswersReader extends ByteReader {
  req = 0;
  #flags = 0;
  #positionOrCode = '';
  #idOrMessage = '';

  /** @throws Error if the bytes are malformed */
  next(): boolean {
    if (this.atEnd) return false;
    this.req += this.zigzag();
    this.#flags = this.uint();
    // a refusal is 0, and a success at least 4, because it has at least one copy
    if (this.#flags > 0 && this.#flags < 4) malformed('answer');
    this.#positionOrCode = this.text(LIMITS.positionBytesMax);
    this.#idOrMessage =
      this.#flags === 0 ? this.text(REFUSAL_BYTES_MAX) : this.#flags & 1 ? this.text(LIMITS.messageIdBytesMax) : '';
    if (this.#flags > 0 && !isPosition(this.#positionOrCode)) malformed('position');
    if (this.#flags === 0 && !Object.hasOwn(ERRORS, this.#positionOrCode)) malformed('code');
    return true;
  }

  get isDelegated(): boolean {
    return (this.#flags & 2) !== 0;
  }

  /** Only valid if the publish succeeded. */
  get position(): string {
    return this.#positionOrCode;
  }

  resultFor(publish: Pick<ForwardedPublish, 'explicitId' | 'publisher' | 'seq'>): AppendResult {
    if (this.#flags === 0) {
      const code = this.#positionOrCode === DELETED_BETWEEN_NODES ? 'deleted' : (this.#positionOrCode as ErrorCode);
      return { ok: false, code, message: this.#idOrMessage };
    }
    const id = this.#idOrMessage === '' ? messageIdOf(publish) : this.#idOrMessage;
    return { ok: true, id, position: this.#positionOrCode, copies: Math.floor(this.#flags / 4) };
  }
}
