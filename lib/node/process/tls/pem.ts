/** Reads certificates and keys. OpenSSL's errors name neither the file nor the cause, and it accepts empty files. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { OptionError } from '../../../config/options.js';
import { readTextFile } from '../../../config/text.js';

const CERTIFICATES = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----[^-]*(?:-----END [A-Z\d ]+-----)?/g;
const PRIVATE_KEY = /-----BEGIN [A-Z\d ]*PRIVATE KEY-----/;
const UNREADABLE = 'is cut off or damaged, or has indented or empty lines';

/** Returns the certificates of a file that has one or more. `option` names it in errors. @throws OptionError */
export function readCertificates(option: string, path: string): Promise<string> {
  return readPem(option, path, (text) => {
    const blocks = text.match(CERTIFICATES);
    if (blocks === null) throw new Error('it holds no certificate in PEM format');
    try {
      for (const block of blocks) new X509Certificate(block);
    } catch {
      throw new Error(`a certificate in it ${UNREADABLE}`);
    }
    // OpenSSL would silently skip a certificate that does not begin a line
    return `${blocks.join('\n')}\n`;
  });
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
  return readPem('--tls-key', path, (text) => {
    if (!PRIVATE_KEY.test(text)) throw new Error('it holds no private key in PEM format');
    if (/BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(text))
      throw new Error('the key is encrypted; openssl pkey -in FILE -out NEW removes the passphrase');
    let matches: boolean;
    try {
      matches = new X509Certificate(certificates).checkPrivateKey(createPrivateKey(text));
    } catch {
      throw new Error(`the key ${UNREADABLE}`);
    }
    if (!matches) throw new Error('the key does not belong to the first certificate of --tls-cert');
    return text;
  });
}

async function readPem(option: string, path: string, read: (text: string) => string): Promise<string> {
  const text = await readTextFile(path).catch(({ message }: Error) => {
    throw new OptionError(option, `${option}: could not read a PEM file: ${message}`);
  });
  try {
    return read(text);
  } catch (error) {
    throw new OptionError(option, `${option}: ${path}: ${(error as Error).message}`);
  }
}
