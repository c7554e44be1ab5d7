/**
 * The identity of a node: an Ed25519 key, an id derived from it, and the generation, which rises with each start. With `--data`
 * or `--key-file`, key and generation are stored in files, otherwise both are new at each start. The generation is at least the
 * wall-clock time, so it normally rises even if its file is lost. @libp2p/crypto makes, writes and reads the keys in files.
 * Signatures come from node:crypto, because the core cannot wait for the promise that the package may return.
 */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  sign,
  verify,
  type webcrypto,
} from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { constants } from 'node:os';
import { join } from 'node:path';
import { OptionError } from '../../config/options.js';
import type { Generation, NodeId } from '../../wire/ids.js';
import { checkFormat, readTextIfThere, setAside, UNWRITABLE_ADVICE, writeAtomically } from '../disk/directory.js';
import { NewerFormatError } from '../disk/header.js';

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

/** 32 secret bytes, followed by the public key. */
type KeyPair = Uint8Array;

const KEY_BYTES = 32;
const BASE32 = 'abcdefghijklmnopqrstuvwxyz234567';
const ID_BITS = 100;

/** @throws OptionError if the files cannot be read or written */
export async function loadIdentity(files: IdentityFiles): Promise<Identity> {
  try {
    return await loadFrom(files);
  } catch (error) {
    const option = files.keyFile && !(error instanceof NewerFormatError) ? '--key-file' : '--data';
    const { message, code = '' } = error as NodeJS.ErrnoException;
    const advice = option === '--data' && ['EACCES', 'EPERM', 'EROFS'].includes(code) ? `; ${UNWRITABLE_ADVICE}` : '';
    throw new OptionError(option, `${option}: ${message}${advice}`);
  }
}

async function loadFrom(files: IdentityFiles): Promise<Identity> {
  // the format of the directory is checked here, because the identity is the first thing that a node writes to it
  if (files.data !== '') checkFormat(files.data);
  const keyFile = files.keyFile || (files.data && join(files.data, 'identity.key'));
  if (keyFile === '') return makeIdentity(temporaryKey(), Date.now(), undefined);
  const key = await loadKey(keyFile);
  const generationFile = files.data ? join(files.data, 'generation') : `${keyFile}.generation`;
  // 0.1.0 and the first 1.0.0-rc.1 named this file `boot`
  const bootFile = generationFile.replace(/generation$/, 'boot');
  const previous = Math.max(await readGeneration(generationFile), await readGeneration(bootFile));
  const generation = Math.max(previous + 1, Date.now());
  await saveGeneration(generationFile, generation);
  return makeIdentity(key, generation, generationFile);
}

/** The first 100 bits of SHA-256 of the public key, in lower-case base32. */
export function idOfKey(publicKey: Uint8Array): NodeId {
  const hash = createHash('sha256').update(publicKey).digest('hex');
  const digits = BigInt(`0x${hash.slice(0, ID_BITS / 4)}`).toString(32);
  // `toString` writes the digits as 0 to 9 and a to v
  const letters = Array.from(digits.padStart(ID_BITS / 5, '0'), (digit) => BASE32[Number.parseInt(digit, 32)]);
  return letters.join('') as NodeId;
}

/** Also returns false if the key is not a point of the curve. */
export function verifySignature(publicKey: Uint8Array, bytes: Uint8Array, signature: Uint8Array): boolean {
  if (publicKey.length !== KEY_BYTES || signature.length !== 64) return false;
  try {
    return verify(null, bytes, createPublicKey({ key: jwkOf(publicKey), format: 'jwk' }), signature);
  } catch {
    return false;
  }
}

function jwkOf(publicKey: Uint8Array): webcrypto.JsonWebKey {
  return { kty: 'OKP', crv: 'Ed25519', x: Buffer.from(publicKey).toString('base64url') };
}

function makeIdentity(key: KeyPair, generation: Generation, generationFile: string | undefined): Identity {
  const publicKey = key.slice(KEY_BYTES);
  const secret = Buffer.from(key.subarray(0, KEY_BYTES)).toString('base64url');
  const privateKey = createPrivateKey({ key: { ...jwkOf(publicKey), d: secret }, format: 'jwk' });
  return {
    id: idOfKey(publicKey),
    generation,
    publicKey,
    sign: (bytes) => new Uint8Array(sign(null, bytes, privateKey)),
    raiseGeneration: async (reported) => {
      const raised = Math.max(reported + 1, Date.now());
      if (generationFile !== undefined) await saveGeneration(generationFile, raised);
      return makeIdentity(key, raised, generationFile);
    },
  };
}

function temporaryKey(): KeyPair {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519', {
    privateKeyEncoding: { type: 'pkcs8', format: 'der' },
    publicKeyEncoding: { type: 'spki', format: 'der' },
  });
  // both encodings end with the raw key
  return Uint8Array.of(...privateKey.subarray(-KEY_BYTES), ...publicKey.subarray(-KEY_BYTES));
}

/** Makes a key if the file does not exist. The package is loaded only here, because that is slow. */
async function loadKey(file: string): Promise<KeyPair> {
  const { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } = await import('@libp2p/crypto/keys');
  const text = await readTextIfThere(file);
  if (text === null) {
    const key = await generateKeyPair('Ed25519');
    await writeAtomically(file, `${Buffer.from(privateKeyToProtobuf(key)).toString('base64')}\n`, 0o600);
    return key.raw;
  }
  try {
    const key = privateKeyFromProtobuf(Buffer.from(text.trim(), 'base64'));
    // parsing does not check that the public key belongs to the private one, so sign some bytes and verify them
    const publicKey = key.raw.subarray(KEY_BYTES);
    if (key.type === 'Ed25519' && verifySignature(publicKey, publicKey, await key.sign(publicKey))) return key.raw;
  } catch {
    // reported below
  }
  throw new Error(`${file} does not contain a valid Ed25519 private key; move it away to start as a new node`);
}

/** A full disk must not prevent a start. The file is then overwritten in place, and if even that fails, the wall clock has to do. */
async function saveGeneration(file: string, generation: Generation): Promise<void> {
  try {
    await writeAtomically(file, `${generation}\n`, 0o644);
  } catch (error) {
    const { code, errno } = error as NodeJS.ErrnoException;
    // older versions of Node have no name for EDQUOT
    if (code !== 'ENOSPC' && errno !== -constants.errno.EDQUOT) throw error;
    await writeFile(file, `${generation}\n`, { flag: 'r+' }).catch(() => undefined);
  }
}

/** Returns 0 if the file is missing or damaged. A damaged one is renamed, and the wall clock takes its place. */
async function readGeneration(file: string): Promise<Generation> {
  const text = await readTextIfThere(file);
  if (text === null) return 0;
  const generation = Number(text);
  if (Number.isSafeInteger(generation + 1) && generation > 0) return generation;
  await setAside(file);
  return 0;
}
