/** The identity of a node: its key, its id and its generation, in memory and in files. */
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { generateKeyPair, generateKeyPairFromSeed, privateKeyToProtobuf } from '@libp2p/crypto/keys';
import test, { type ExecutionContext } from 'ava';
import { idOfKey, loadIdentity, verifySignature } from '../../../lib/node/peers/identity.js';
import type { NodeId } from '../../../lib/wire/ids.js';
import { IS_UNIX } from '../../needs.js';

async function directory(t: ExecutionContext): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'halod-'));
  t.teardown(() => rm(path, { recursive: true }));
  return path;
}

test('the id of a node is 20 characters of base32, derived from its key', (t) => {
  // SHA-256 of 32 zero bytes is 66687aadf862bd776c8fc18b8e9f8e20…
  t.is(idOfKey(new Uint8Array(32)), 'mzuhvlpymk6xo3epygfy' as NodeId);
});

test('a node that does not store its key has a new identity at each start', async (t) => {
  const [a, b] = [await loadIdentity({ data: '', keyFile: '' }), await loadIdentity({ data: '', keyFile: '' })];
  t.not(a.id, b.id);
});

test('a node that stores its key keeps its identity at each start, with a higher generation', async (t) => {
  const data = await directory(t);
  const first = await loadIdentity({ data, keyFile: '' });
  const second = await loadIdentity({ data, keyFile: '' });
  t.is(second.id, first.id);
  t.true(second.generation > first.generation);
  if (IS_UNIX) t.is((await stat(join(data, 'identity.key'))).mode & 0o777, 0o600);
  t.true(verifySignature(first.publicKey, Buffer.from('x'), second.sign(Buffer.from('x'))));
});

test('the generation rises even if the clock went back, and above any that other nodes report', async (t) => {
  const data = await directory(t);
  await loadIdentity({ data, keyFile: '' });
  const future = Date.now() + 1e9;
  await writeFile(join(data, 'generation'), `${future}\n`);
  const identity = await loadIdentity({ data, keyFile: '' });
  t.is(identity.generation, future + 1);
  t.is((await identity.raiseGeneration(future + 10)).generation, future + 11);
  t.is((await readFile(join(data, 'generation'), 'utf8')).trim(), `${future + 11}`);
});

test('the generation is also read from `boot`, where release candidates stored it', async (t) => {
  const data = await directory(t);
  const future = Date.now() + 1e9;
  await writeFile(join(data, 'boot'), `${future}\n`);
  t.is((await loadIdentity({ data, keyFile: '' })).generation, future + 1);
});

test('a key file works without a data directory, and an invalid one is reported with its path', async (t) => {
  const keyFile = join(await directory(t), 'node.key');
  const { id } = await loadIdentity({ data: '', keyFile });
  t.is((await loadIdentity({ data: '', keyFile })).id, id);
  await writeFile(keyFile, 'this is no key');
  await t.throwsAsync(loadIdentity({ data: '', keyFile }), {
    message: /node\.key does not contain a valid Ed25519 private key/,
  });
});

test('a key file written by libp2p can be used', async (t) => {
  const keyFile = join(await directory(t), 'node.key');
  const key = await generateKeyPairFromSeed('Ed25519', new Uint8Array(32).fill(7));
  const text = Buffer.from(privateKeyToProtobuf(key)).toString('base64');
  await writeFile(keyFile, text);
  t.is((await loadIdentity({ data: '', keyFile })).id, '72asyextvngonlc5w2nm' as NodeId);
  // the private key no longer matches the public key that follows it
  await writeFile(keyFile, text.replace('BwcH6', 'BwcI6'));
  await t.throwsAsync(loadIdentity({ data: '', keyFile }), { message: /does not contain a valid Ed25519 private key/ });
});

test('a key file has the bytes that earlier releases expect', async (t) => {
  const keyFile = join(await directory(t), 'node.key');
  const { publicKey } = await loadIdentity({ data: '', keyFile });
  const hex = Buffer.from(await readFile(keyFile, 'utf8'), 'base64').toString('hex');
  t.regex(hex, new RegExp(`^08011240[0-9a-f]{64}${Buffer.from(publicKey).toString('hex')}$`));
});

test('a key file that is empty, cut short or of another algorithm is refused, and stays as it is', async (t) => {
  const keyFile = join(await directory(t), 'node.key');
  const textOf = async (type: 'Ed25519' | 'secp256k1') =>
    Buffer.from(privateKeyToProtobuf(await generateKeyPair(type))).toString('base64');
  for (const text of ['', (await textOf('Ed25519')).slice(0, -8), await textOf('secp256k1')]) {
    await writeFile(keyFile, text);
    await t.throwsAsync(loadIdentity({ data: '', keyFile }), {
      message: /does not contain a valid Ed25519 private key/,
    });
    t.is(await readFile(keyFile, 'utf8'), text);
  }
});

test('a signature is only valid for its key and its bytes', async (t) => {
  const { sign, publicKey } = await loadIdentity({ data: '', keyFile: '' });
  const bytes = Buffer.from('words');
  const signature = sign(bytes);
  t.true(verifySignature(publicKey, bytes, signature));
  t.false(verifySignature(publicKey, Buffer.from('word'), signature));
  t.false(verifySignature(new Uint8Array(32).fill(1), bytes, signature));
  t.false(verifySignature(new Uint8Array(5), bytes, signature));
  t.false(verifySignature(publicKey, bytes, new Uint8Array(64)));
});
