/** The handshake between two nodes, without a connection. */
import test, { type ExecutionContext } from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { type Identity, loadIdentity } from '../../../../lib/node/peers/identity.js';
import { Handshake, type LocalNode } from '../../../../lib/node/peers/links/handshake.js';
import { stretchSecrets } from '../../../../lib/node/peers/links/link-cipher.js';
import {
  compareSettings,
  decodeIntroduction,
  encodeHello,
  encodeIntroduction,
  HandshakeError,
  refusalReason,
} from '../../../../lib/wire/peer/handshake.js';

/** `table`: version of the algorithm that computes the table. */
const SETTINGS = { wire: 3, oldestWire: 2, cluster: 'c', slots: 64, copies: 3, acks: 2, table: 1 };

interface Fields extends Partial<LocalNode> {
  readonly secret?: string;
  readonly apiKey?: string;
}

async function makeNode({ secret = '', apiKey = '', ...fields }: Fields = {}): Promise<LocalNode> {
  const identity: Identity = fields.identity ?? (await loadIdentity({ data: '', keyFile: '' }));
  const secrets = [stretchSecrets(secret, apiKey, 'c')];
  return { identity, settings: SETTINGS, url: 'http://127.0.0.1:1', secrets, isEncrypted: true, ...fields };
}

function bytesOf(step: { readonly type: string; readonly bytes?: Uint8Array }): Uint8Array {
  if (step.bytes === undefined) throw new Error(`${step.type} has no bytes`);
  return step.bytes;
}

/** Runs a handshake to its end; returns all messages as they went over the wire. */
function runHandshake(dialer: Handshake, listener: Handshake): Uint8Array[] {
  const messages = [listener.hello];
  messages.push(bytesOf(dialer.receive(messages[0]!)));
  messages.push(bytesOf(listener.receive(messages[1]!)));
  dialer.receive(messages[2]!);
  messages.push(dialer.accept());
  listener.receive(messages[3]!);
  return messages;
}

function refused(t: ExecutionContext, act: () => void, code: string): void {
  const error = t.throws(act, { instanceOf: HandshakeError });
  t.is(error?.refusal.code, code as never);
}

test('two nodes authenticate each other, and encrypted frames that are repeated or changed do not open', async (t) => {
  const [a, b] = [await makeNode({ secret: 's' }), await makeNode({ secret: 's' })];
  const dialer = new Handshake('dialer', a);
  const listener = new Handshake('listener', b);
  const answer = listener.receive(bytesOf(dialer.receive(listener.hello)));
  t.is(answer.type === 'dialer-verified' && answer.peer.id, a.identity.id);
  t.is(answer.type === 'dialer-verified' && answer.peer.generation, a.identity.generation);
  const verified = dialer.receive(bytesOf(answer));
  t.is(verified.type === 'listener-verified' && verified.peer.id, b.identity.id);
  t.is(listener.receive(dialer.accept()).type, 'complete');
  const sealed = [Buffer.from('one'), Buffer.from('two')].map((bytes) => dialer.cipher.seal(bytes));
  t.is(Buffer.from(listener.cipher.open(sealed[0]!)!).toString(), 'one');
  t.is(listener.cipher.open(sealed[0]!), null, 'a repeated frame does not open');
  const back = listener.cipher.seal(Buffer.from('back'));
  back[0]! ^= 1;
  t.is(dialer.cipher.open(back), null, 'a changed frame does not open');
});

for (const [what, own, theirs] of [
  ['no secret', {}, { secret: 's' }],
  ['another secret', { secret: 'x' }, { secret: 's' }],
  ['a secret when the listener has none', { secret: 's' }, {}],
  ['the cluster secret and no API key', { secret: 's' }, { secret: 's', apiKey: 'k' }],
  ['the cluster secret and another API key', { secret: 's', apiKey: 'x' }, { secret: 's', apiKey: 'k' }],
] as const) {
  test(`a dialer with ${what} gets only a refusal and learns nothing`, async (t) => {
    const dialer = new Handshake('dialer', await makeNode(own));
    const listener = new Handshake('listener', await makeNode(theirs));
    t.is(listener.hello.length, dialer.hello.length, 'every hello has only a nonce and a key');
    const introduction = bytesOf(dialer.receive(listener.hello));
    refused(t, () => listener.receive(introduction), 'secret');
  });
}

test('a node that knows the old and the new secret can link to nodes that know only one', async (t) => {
  const [old] = (await makeNode({ secret: 'old' })).secrets;
  const [newer] = (await makeNode({ secret: 'newer' })).secrets;
  const both = await makeNode({ secrets: [newer!, old!] });
  for (const other of [await makeNode({ secret: 'old' }), await makeNode({ secret: 'newer' })]) {
    t.notThrows(() => runHandshake(new Handshake('dialer', other), new Handshake('listener', both)));
  }
  // a dialer uses only the secret with the given index: 0 is the new one
  const outdated = await makeNode({ secret: 'old' });
  refused(t, () => runHandshake(new Handshake('dialer', both, 0), new Handshake('listener', outdated)), 'secret');
  t.notThrows(() => runHandshake(new Handshake('dialer', both, 1), new Handshake('listener', outdated)));
});

for (const secret of ['s', '']) {
  test(`a recorded handshake cannot be replayed, ${secret ? 'with' : 'even without'} a secret`, async (t) => {
    const [a, b] = [await makeNode({ secret }), await makeNode({ secret })];
    const [hello, fromDialer, fromListener] = runHandshake(new Handshake('dialer', a), new Handshake('listener', b));
    refused(t, () => new Handshake('listener', b).receive(fromDialer!), 'secret');
    const dialer = new Handshake('dialer', a);
    dialer.receive(hello!);
    refused(t, () => dialer.receive(fromListener!), 'secret');
  });
}

test('a listener refuses its own hello if it is sent back', async (t) => {
  const listener = new Handshake('listener', await makeNode());
  t.throws(() => listener.receive(listener.hello), { instanceOf: HandshakeError });
});

test('a message that was changed in transit ends the handshake', async (t) => {
  const [a, b] = [await makeNode(), await makeNode()];
  // in the protocol's name, in the nonce, and twice in the encrypted part
  for (const at of [0, 40, 100, 150]) {
    const dialer = new Handshake('dialer', a);
    const listener = new Handshake('listener', b);
    const introduction = Buffer.from(bytesOf(dialer.receive(listener.hello)));
    introduction[at]! ^= 1;
    t.throws(() => listener.receive(introduction), { instanceOf: HandshakeError });
  }
});

test('a node cannot present the public key of another node', async (t) => {
  const [a, b] = [await makeNode(), await makeNode()];
  const thief: Identity = { ...a.identity, publicKey: b.identity.publicKey };
  const dialer = new Handshake('dialer', await makeNode({ identity: thief }));
  const listener = new Handshake('listener', b);
  const introduction = bytesOf(dialer.receive(listener.hello));
  refused(t, () => listener.receive(introduction), 'protocol');
});

for (const [name, value] of [
  ['cluster', 'other'],
  ['slots', 128],
  ['copies', 2],
  ['acks', 1],
  ['table', 2],
] as const) {
  test(`a node with a different ${name} is refused with the reason`, async (t) => {
    const dialer = new Handshake('dialer', await makeNode({ settings: { ...SETTINGS, [name]: value } }));
    const listener = new Handshake('listener', await makeNode());
    const introduction = bytesOf(dialer.receive(listener.hello));
    const error = t.throws(() => listener.receive(introduction), { instanceOf: HandshakeError });
    t.is(error?.refusal.code, 'differs');
    t.true(error?.refusal.text.includes(String(value)));
    t.is(compareSettings(SETTINGS, SETTINGS), null);
  });
}

for (const [theirs, isAccepted] of [
  [{ wire: 2, oldestWire: 1 }, true],
  [{ wire: 4, oldestWire: 3 }, true],
  [{ wire: 1, oldestWire: 1 }, false],
  [{ wire: 5, oldestWire: 4 }, false],
] as const) {
  test(`a node with protocol version 3 ${isAccepted ? 'accepts' : 'refuses'} one with version ${theirs.wire}`, async (t) => {
    const dialer = new Handshake('dialer', await makeNode({ settings: { ...SETTINGS, ...theirs } }));
    const listener = new Handshake('listener', await makeNode());
    if (isAccepted) t.notThrows(() => runHandshake(dialer, listener));
    else refused(t, () => runHandshake(dialer, listener), 'differs');
  });
}

test('the first messages have the format that the previous release understands', (t) => {
  const hello = encodeHello({ nonce: new Uint8Array(32).fill(1), ephemeralKey: new Uint8Array(32).fill(2) });
  t.is(
    Buffer.from(hello).toString('hex'),
    `${Buffer.from('halod peer 2\n').toString('hex')}${'01'.repeat(32)}${'02'.repeat(32)}`,
  );
  const introduction = encodeIntroduction({ ...SETTINGS, key: new Uint8Array(32), generation: 5, url: 'http://h:1' });
  t.is(new TextDecoder().decode(introduction), `[3,2,"c",64,3,2,1,"",[${Array(32).fill(0)}],5,"http://h:1"]`);
});

test('an introduction may have additional fields from a later version', (t) => {
  const introduction = { ...SETTINGS, key: new Uint8Array(32).fill(7), generation: 5, url: 'http://h:1' };
  const fields = JSON.parse(new TextDecoder().decode(encodeIntroduction(introduction))) as unknown[];
  t.deepEqual(decodeIntroduction(Buffer.from(JSON.stringify([...fields, 'more']))), introduction);
});

test('messages that are not a handshake are refused', async (t) => {
  const own = await makeNode();
  const garbage = [
    new Uint8Array(0),
    new Uint8Array(10),
    // as long as a hello
    new Uint8Array(77),
    Buffer.alloc(LIMITS.handshakeBytesMax + 1),
    Buffer.from('GET / HTTP/1.1'),
  ];
  for (const bytes of garbage) {
    refused(t, () => new Handshake('listener', own).receive(bytes), 'protocol');
    refused(t, () => new Handshake('dialer', own).receive(bytes), 'protocol');
    const dialer = new Handshake('dialer', own);
    dialer.receive(new Handshake('listener', own).hello);
    t.throws(() => dialer.receive(bytes), { instanceOf: HandshakeError });
  }
  // with a public key of zeros, anyone would know the result of the key exchange
  const weak = encodeHello({ nonce: new Uint8Array(32), ephemeralKey: new Uint8Array(32) });
  refused(t, () => new Handshake('dialer', own).receive(weak), 'protocol');
});

test('an introduction with any invalid field is refused', (t) => {
  const introduction = { ...SETTINGS, key: new Uint8Array(32).fill(7), generation: 5, url: 'http://h:1' };
  const text = new TextDecoder().decode(encodeIntroduction(introduction));
  t.deepEqual(decodeIntroduction(encodeIntroduction(introduction)), introduction);
  const value = JSON.parse(text) as unknown[];
  const unusedAt = 7;
  for (let i = 0; i < value.length; i++) {
    if (i === unusedAt) continue;
    for (const wrong of [null, -1, 1.5, {}, 'x'.repeat(300), [1]]) {
      const changed = value.map((field, at) => (at === i ? wrong : field));
      t.throws(() => decodeIntroduction(new TextEncoder().encode(JSON.stringify(changed))), {
        instanceOf: HandshakeError,
      });
    }
  }
  t.throws(() => decodeIntroduction(Buffer.from('[')), { instanceOf: HandshakeError });
  t.throws(() => decodeIntroduction(Buffer.from([0xff])), { instanceOf: HandshakeError });
});

test('the reason for a refusal always fits into a close frame, which has room for 123 bytes', (t) => {
  t.true(Buffer.byteLength(refusalReason({ code: 'differs', text: 'ü'.repeat(500) })) <= 123);
});
