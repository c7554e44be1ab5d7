/**
 * The identity of a node: an Ed25519 key, an id derived from it, and the generation, which rises with each start. With `--data`
 * or `--key-file`, key and generation are stored in files, otherwise both are new at each start. The generation is at least the
 * wall-clock time, so it normally rises even if its file is lost. Key files have libp2p's format, so its tools can read them.
 */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  sign,
  verify,
} from 'node:crypto';
import { join } from 'node:path';
import { OptionError } from '../config/options.js';
import type { Generation, NodeId } from '../wire/ids.js';
import { checkFormat, readTextIfThere, setAside, writeAtomically } from './store/directory.js';
import { NewerFormatError } from './store/header.js';

export interface Identity {
  readonly id: NodeId;
  readonly generation: Generation;
  /** Raw Ed25519 public key, 32 bytes. */
  readonly publicKey: Uint8Array;
  sign(bytes: Uint8Array): Uint8Array;
  /** Returns this identity with a generation above the one `reported` by other nodes. Stores it if the key is in a file. */
  raiseGeneration(reported: Generation): Promise<Identity>;
}

export interface IdentityFiles {
  /** The directory of `--data`, or ''. */
  readonly data: string;
  /** The path of `--key-file`, or ''. */
  readonly keyFile: string;
}

/** In DER encoding, these bytes precede the 32 bytes of a public or a private Ed25519 key. */
const SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex');
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');
/** A libp2p key file is a protobuf with two fields: the key's type, and 64 bytes with the private and the public key. */
const KEY_FILE_PREFIX = Buffer.from('08011240', 'hex');
const KEY_BYTES = 32;
const BASE32 = 'abcdefghijklmnopqrstuvwxyz234567';
const ID_CHARACTERS = 20;

/** @throws OptionError if the files cannot be read or written */
export async function loadIdentity(files: IdentityFiles): Promise<Identity> {
  try {
    return await loadFrom(files);
  } catch (error) {
    const option = files.keyFile && !(error instanceof NewerFormatError) ? '--key-file' : '--data';
    throw new OptionError(option, `${option}: ${(error as Error).message}`);
  }
}

async function loadFrom(files: IdentityFiles): Promise<Identity> {
  // the identity is the first thing that a starting node writes
  if (files.data !== '') checkFormat(files.data);
  const keyFile = files.keyFile || (files.data && join(files.data, 'identity.key'));
  if (keyFile === '') return makeIdentity(generateKeyPairSync('ed25519').privateKey, Date.now(), undefined);
  const privateKey = await loadKey(keyFile);
  const generationFile = files.data ? join(files.data, 'generation') : `${keyFile}.generation`;
  // 0.1.0 and the first 1.0.0-rc.1 named this file `boot`
  const oldFile = generationFile.replace(/generation$/, 'boot');
  const previous = Math.max(await readGeneration(generationFile), await readGeneration(oldFile));
  const generation = Math.max(previous + 1, Date.now());
  await writeAtomically(generationFile, `${generation}\n`, 0o644);
  return makeIdentity(privateKey, generation, generationFile);
}

/** The first 100 bits of SHA-256 of the public key, in lower-case base32. */
export function idOfKey(publicKey: Uint8Array): NodeId {
  const hash = createHash('sha256').update(publicKey).digest();
  let id = '';
  let bits = 0;
  let buffer = 0;
  for (let i = 0; id.length < ID_CHARACTERS; i++) {
    // 12 bits are enough: 8 new ones, and up to 4 left over from the previous byte
    buffer = ((buffer << 8) | hash[i]!) & 0xfff;
    bits += 8;
    while (bits >= 5 && id.length < ID_CHARACTERS) {
      bits -= 5;
      id += BASE32[(buffer >> bits) & 31];
    }
  }
  return id as NodeId;
}

/** Also returns false if the key is not a point of the curve. */
export function verifySignature(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  if (publicKey.length !== KEY_BYTES || signature.length !== 64) return false;
  try {
    const key = createPublicKey({ key: Buffer.concat([SPKI_PREFIX, publicKey]), format: 'der', type: 'spki' });
    return verify(null, bytes, key, signature);
  } catch {
    return false;
  }
}

function makeIdentity(privateKey: KeyObject, generation: Generation, generationFile: string | undefined): Identity {
  const publicKey = publicKeyOf(privateKey);
  return {
    id: idOfKey(publicKey),
    generation,
    publicKey,
    sign: (bytes) => new Uint8Array(sign(null, bytes, privateKey)),
    raiseGeneration: async (reported) => {
      const raised = Math.max(reported + 1, Date.now());
      if (generationFile !== undefined) await writeAtomically(generationFile, `${raised}\n`, 0o644);
      return makeIdentity(privateKey, raised, generationFile);
    },
  };
}

function publicKeyOf(privateKey: KeyObject): Uint8Array {
  return new Uint8Array(createPublicKey(privateKey).export({ format: 'der', type: 'spki' }).subarray(-KEY_BYTES));
}

async function loadKey(file: string): Promise<KeyObject> {
  const text = await readTextIfThere(file);
  if (text === null) {
    const { privateKey } = generateKeyPairSync('ed25519');
    const seed = privateKey.export({ format: 'der', type: 'pkcs8' }).subarray(-KEY_BYTES);
    const bytes = Buffer.concat([KEY_FILE_PREFIX, seed, publicKeyOf(privateKey)]);
    await writeAtomically(file, `${bytes.toString('base64')}\n`, 0o600);
    return privateKey;
  }
  const bytes = Buffer.from(text.trim(), 'base64');
  const seedEnd = KEY_FILE_PREFIX.length + KEY_BYTES;
  if (bytes.length === seedEnd + KEY_BYTES && bytes.indexOf(KEY_FILE_PREFIX) === 0) {
    const key = fromSeed(bytes.subarray(KEY_FILE_PREFIX.length, seedEnd));
    if (bytes.subarray(seedEnd).equals(publicKeyOf(key))) return key;
  }
  throw new Error(`${file} does not contain a valid Ed25519 private key; move it away to start as a new node`);
}

function fromSeed(seed: Uint8Array): KeyObject {
  return createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, seed]), format: 'der', type: 'pkcs8' });
}

/** Returns 0 if the file is missing or damaged. A damaged one is set aside, and the wall clock takes its place. */
async function readGeneration(file: string): Promise<Generation> {
  const text = await readTextIfThere(file);
  if (text === null) return 0;
  const generation = Number(text);
  if (Number.isSafeInteger(generation + 1) && generation > 0) return generation;
  await setAside(file);
  return 0;
}
