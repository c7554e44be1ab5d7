/** Recognizes files that are mistaken for secrets. Each line would become a secret, including those that anyone knows. */
import { OptionError } from './option-error.js';

const USE_KEY_SET = 'to check tokens with a public key, use --token-jwks';

const WRONG_KINDS: readonly (readonly [line: RegExp, kind: string, advice: string])[] = [
  // a private key on a single line passes, because no one can guess it
  [/^-{4,5} ?(?:BEGIN|END) [A-Z\d ]+-{4,5}$|-----BEGIN [A-Z ]*(?:PUBLIC KEY|CERTIFICATE)/, 'a PEM file', USE_KEY_SET],
  [/^(?:ssh|ecdsa)-[\w-]+ AAAA|"kty"\s*:\s*"(?:RSA|EC|OKP)"/, 'a public key', USE_KEY_SET],
  [/^undefined$/, 'what a missing variable turns into', 'set the variable'],
  [/^\$ANSIBLE_VAULT;/, 'an encrypted file', 'decrypt it first'],
  [/^(?:apiVersion: |<\?xml |<!doctype |<html>|version https:\/\/git-lfs)/i, 'a document', 'give the secret alone'],
];

/** `label` names the option in errors. @throws OptionError */
export function checkIsSecret(line: string, label: string): void {
  for (const [pattern, kind, advice] of WRONG_KINDS)
    if (pattern.test(line)) throw new OptionError(label, `${label}: this is ${kind}, not a secret; ${advice}`);
}
