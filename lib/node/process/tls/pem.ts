/** Reads certificates and keys. OpenSSL's errors name neither the file nor the cause, and it accepts empty files. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileOrPipe } from '../../../config/file-or-pipe.js';
import { OptionError } from '../../../config/options.js';
import { decodeText } from '../../../config/text.js';

const CERTIFICATES = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----[^-]*(?:-----END [A-Z\d ]+-----)?/g;
const PRIVATE_KEY = /-----BEGIN [A-Z\d ]*PRIVATE KEY-----/;

/** Returns the text of a file with one or more certificates. `option` names it in errors. @throws OptionError */
export function readCertificates(option: string, path: string): Promise<string> {
  return readPem(option, path, checkCertificates);
}

function checkCertificates(text: string): void {
  const blocks = text.match(CERTIFICATES);
  if (blocks === null)
    throw new Error(PRIVATE_KEY.test(text) ? 'it holds a private key, not a certificate' : 'it holds no certificate');
  try {
    for (const block of blocks) new X509Certificate(block);
  } catch {
    throw new Error('a certificate in it is cut off or damaged');
  }
}

/** For each certificate in a text from `readCertificates`: why it is not valid now, or undefined if it is. */
export function whyOutOfDate(certificates: string): (string | undefined)[] {
  return certificates.match(CERTIFICATES)!.map((block) => {
    const { validFrom, validTo } = new X509Certificate(block);
    if (Date.now() < Date.parse(validFrom)) return `is not valid before ${new Date(validFrom).toISOString()}`;
    return Date.now() > Date.parse(validTo) ? `expired at ${new Date(validTo).toISOString()}` : undefined;
  });
}

/** For each certificate in a text from `readCertificates`: when it expires, in milliseconds since 1970. */
export function expiryTimesOf(certificates: string): number[] {
  return certificates.match(CERTIFICATES)!.map((block) => Date.parse(new X509Certificate(block).validTo));
}

/** Returns the text of a file with the key of the first certificate in `certificates`. @throws OptionError */
export function readKey(path: string, certificates: string): Promise<string> {
  return readPem('--tls-key', path, (text) => checkKey(text, certificates));
}

function checkKey(text: string, certificates: string): void {
  if (!PRIVATE_KEY.test(text))
    throw new Error(text.match(CERTIFICATES) ? 'it holds a certificate, not a private key' : 'it holds no private key');
  if (/BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(text)) {
    throw new Error('the key is encrypted; openssl pkey -in FILE -out NEW removes the passphrase');
  }
  let matches: boolean;
  try {
    matches = new X509Certificate(certificates).checkPrivateKey(createPrivateKey(text));
  } catch {
    throw new Error('the key is cut off or damaged');
  }
  if (!matches) throw new Error('the key does not belong to the first certificate of --tls-cert');
}

async function readPem(option: string, path: string, check: (text: string) => void): Promise<string> {
  try {
    const bytes = await readFileOrPipe(path);
    // DER and PKCS #12 begin with the tag of an ASN.1 sequence
    const isDer = bytes[0] === 0x30 && !bytes.includes('-----BEGIN');
    if (isDer) throw new Error('it is in a binary format such as DER or PKCS #12; convert it to PEM with openssl');
    // removes the indentation and blank lines of text that was pasted from YAML or an email
    const text = decodeText(bytes)
      .replace(/^[^\S\n]+|[^\S\n]+$/gm, '')
      .replace(/\n+(?=\n[^-\n])/g, '');
    if (text.trim() === '') throw new Error('it is empty');
    check(text);
    return text;
  } catch (error) {
    throw new OptionError(option, `${option}: ${path}: ${(error as Error).message}`);
  }
}
