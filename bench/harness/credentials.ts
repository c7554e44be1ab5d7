/** The secrets, tokens and certificates of servers that are measured with authentication or TLS. */
import { execFileSync } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { join } from 'node:path';

export const API_KEY = 'an-api-key-that-only-the-app-server-has';
export const TOKEN_SECRET = 'a-token-secret-that-only-the-app-server-has';
export const CLUSTER_SECRET = 'a-cluster-secret-that-only-the-nodes-have';
const TOKEN_LIFETIME_S = 86_400;

/** A JWT. It is signed synchronously, because a run needs tens of thousands before it can start. */
export function tokenOf(user: string): string {
  const claims = { sub: user, exp: Math.floor(Date.now() / 1e3) + TOKEN_LIFETIME_S };
  const signed = [{ alg: 'HS256' }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  return `${signed}.${createHmac('sha256', TOKEN_SECRET).update(signed).digest('base64url')}`;
}

/** Writes a self-signed ECDSA P-256 certificate for 127.0.0.1, and returns the paths of its files. */
export function writeCertificate(directory: string): { readonly cert: string; readonly key: string } {
  const cert = join(directory, 'cert.pem');
  const key = join(directory, 'key.pem');
  const newKey = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-keyout', key];
  const subject = ['-subj', '/CN=bench', '-addext', 'subjectAltName=IP:127.0.0.1'];
  execFileSync('openssl', ['req', '-x509', ...newKey, ...subject, '-days', '90', '-out', cert], { stdio: 'pipe' });
  return { cert, key };
}
