/**
 * When one node redirects a request to another, browsers hide its origin: the second node sees `Origin: null`, which any page can
 * send. So the first node, which has checked the origin, adds a signed proof of that to the URL.
 */
import type { NodeId } from '../../../wire/ids.js';
import { verifySignature } from '../../peers/identity.js';

export const ORIGIN_PROOF_PARAMETER = 'from';

/** Long enough for a slow browser and for nodes whose clocks differ. */
const PROOF_VALID_MS = 60_000;

export interface Signer {
  readonly id: NodeId;
  sign(bytes: Uint8Array): Uint8Array;
}

export function createOriginProof({ id, sign }: Signer, now: number): string {
  const expiresAt = now + PROOF_VALID_MS;
  return `${id}.${expiresAt}.${Buffer.from(sign(signedBytes(expiresAt))).toString('base64url')}`;
}

export function isValidOriginProof(
  proof: string,
  keyOf: (node: NodeId) => Uint8Array | undefined,
  now: number,
): boolean {
  const [id, expiry, signature] = proof.split('.');
  const expiresAt = Number(expiry);
  // accept a proof from a node whose clock is ahead by up to PROOF_VALID_MS
  if (signature === undefined || !(expiresAt > now && expiresAt <= now + 2 * PROOF_VALID_MS)) return false;
  const key = keyOf(id as NodeId);
  return key !== undefined && verifySignature(key, signedBytes(expiresAt), Buffer.from(signature, 'base64url'));
}

function signedBytes(expiresAt: number): Uint8Array {
  return Buffer.from(`halod redirect ${expiresAt}`);
}
