/** Commands of Centrifugo's clients, made from the schema of the protocol, with most fields valid and some not. */
import { writeProtobuf } from '../../lib/node/entrances/protocols/centrifugo/protobuf.js';
import { COMMAND, type FieldType, type MessageSchema } from '../../lib/node/entrances/protocols/centrifugo/schema.js';
import { channel } from './messages.js';
import { jsonOf, type Values } from './values.js';
import type { FuzzedProtocol } from './websocket-target.js';

/** `connect` and `send` close a connection that is open, so they are rare. */
const COMMON_METHODS = [
  'subscribe',
  'subscribe',
  'unsubscribe',
  'publish',
  'publish',
  'history',
  'presence',
  'presence_stats',
  'sub_refresh',
] as const;
const METHODS = Object.keys(COMMAND).filter((name) => name !== 'id');
/** Fields with which a command is refused at once. */
const RARE_FIELDS = ['type', 'tf'];

export function centrifugoProtocol(tokens: readonly string[]): FuzzedProtocol {
  return {
    name: "frames of Centrifugo's clients",
    path: '/connection/websocket',
    subprotocols: { json: 'centrifuge-json', binary: 'centrifuge-protobuf' },
    payload(values, isJson, isFirst) {
      const { random } = values;
      const commands = Array.from({ length: random.chance(0.2) ? 1 + random.below(6) : 1 }, (_, i) => {
        const method = isFirst && i === 0 ? 'connect' : random.pick(random.chance(0.95) ? COMMON_METHODS : METHODS);
        const type = (COMMAND as MessageSchema)[method]![1];
        return { id: random.below(200), [method]: new CommandMaker(values, isJson, tokens).value(method, type) };
      });
      if (isJson) return Buffer.from(commands.map((command) => jsonOf(command, random)).join('\n'));
      return Buffer.concat(commands.map((command) => writeProtobuf(command, COMMAND)));
    },
  };
}

class CommandMaker {
  readonly #values: Values;
  readonly #isJson: boolean;
  readonly #tokens: readonly string[];

  constructor(values: Values, isJson: boolean, tokens: readonly string[]) {
    this.#values = values;
    this.#isJson = isJson;
    this.#tokens = tokens;
  }

  value(name: string, type: FieldType): unknown {
    const values = this.#values;
    const { random } = values;
    // in Protobuf, fields get wrong types when the bytes are changed
    if (this.#isJson && random.chance(0.01)) return values.any();
    if (typeof type === 'object') return this.#message(type);
    if (type === 'bool') return random.chance(0.5);
    if (type === 'data')
      return this.#isJson ? values.any() : random.pick([JSON.stringify(values.any()), values.word()]);
    if (type === 'uint64') return random.pick([0, 2, 2 ** 21, 2 ** 53 - 1, random.below(2 ** 30)]);
    if (type !== 'string') return random.pick([0, 1, -1, 50, 2 ** 31 - 1]);
    if (name === 'token' && random.chance(0.8)) return random.pick(this.#tokens);
    return name === 'channel' ? (random.chance(0.3) ? 'room:1' : channel(values)) : random.pick(['', values.word()]);
  }

  #message(schema: MessageSchema): object {
    const { random } = this.#values;
    const message: Record<string, unknown> = {};
    for (const [name, [, type, form]] of Object.entries(schema)) {
      if (!random.chance(name === 'channel' || name === 'data' ? 0.97 : RARE_FIELDS.includes(name) ? 0.02 : 0.35))
        continue;
      const value = this.value(name, type);
      message[name] = form === 'map' ? { [random.pick(['@u1', this.#values.word()])]: value } : value;
    }
    return message;
  }
}
