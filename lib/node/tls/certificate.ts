/**
 * The files of `--tls-cert`, `--tls-key` and `--tls-ca`. They are read again when they change, so that a renewed
 * certificate is used for new connections without a restart. If certificate and key do not match, for example while the
 * files are being replaced, the old ones stay in use.
 */
import { X509Certificate } from 'node:crypto';
import { unwatchFile, watchFile } from 'node:fs';
import { isIP } from 'node:net';
import { type ConnectionOptions, createSecureContext, type TlsOptions } from 'node:tls';
import { type NodeOptions, OptionError } from '../../config/options.js';
import { readCertificates, readKey } from './pem.js';

type Options = Pick<NodeOptions, 'tlsCert' | 'tlsKey' | 'tlsCa' | 'mutualTls'>;

interface Files {
  readonly cert?: string;
  readonly key?: string;
  readonly ca?: string;
}

const FILE_CHECK_INTERVAL_MS = 5_000;

export class Certificate {
  readonly #options: Options;
  readonly #warn: (text: string) => void;
  #files: Files = {};
  readonly #listeners: ((options: TlsOptions) => void)[] = [];

  /** `warn` logs a warning for operators. */
  constructor(options: Options, warn: (text: string) => void) {
    this.#options = options;
    this.#warn = warn;
  }

  /** @throws OptionError if a file cannot be used */
  async open(): Promise<void> {
    this.#files = await this.#read();
    for (const path of this.#paths)
      watchFile(path, { interval: FILE_CHECK_INTERVAL_MS, persistent: false }, this.#reload);
  }

  close(): void {
    for (const path of this.#paths) unwatchFile(path, this.#reload);
  }

  /**
   * With `--mutual-tls` the server asks everyone for a certificate, but accepts connections without one, because only nodes need
   * it. `TlsTerminator.checkNodeCertificate` refuses nodes that have no valid one.
   */
  get serverOptions(): TlsOptions {
    return { ...this.#files, requestCert: this.#options.mutualTls, rejectUnauthorized: false, minVersion: 'TLSv1.2' };
  }

  /** For connections to other nodes. */
  get clientOptions(): ConnectionOptions {
    return this.#files;
  }

  onChange(listener: (options: TlsOptions) => void): void {
    this.#listeners.push(listener);
  }

  /** Whether the certificate names the host of this URL. If not, clients refuse it. True if there is no certificate. */
  isValidFor(url: string): boolean {
    if (this.#files.cert === undefined) return true;
    const certificate = new X509Certificate(this.#files.cert);
    const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
    return (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined;
  }

  get #paths(): string[] {
    const { tlsCert, tlsKey, tlsCa } = this.#options;
    return [tlsCert, tlsKey, tlsCa].filter((path) => path !== '');
  }

  async #read(): Promise<Files> {
    const { tlsCert, tlsKey, tlsCa } = this.#options;
    const cert = tlsCert === '' ? undefined : await readCertificates('--tls-cert', tlsCert);
    const files: Files = {
      ...(cert === undefined ? {} : { cert, key: await readKey(tlsKey, cert) }),
      ...(tlsCa === '' ? {} : { ca: await readCertificates('--tls-ca', tlsCa) }),
    };
    try {
      createSecureContext(files);
    } catch (error) {
      // for example a key that is too short
      throw new OptionError('--tls-cert', `--tls-cert, --tls-key, --tls-ca: ${(error as Error).message}`);
    }
    return files;
  }

  readonly #reload = (): void => {
    this.#read().then(
      (files) => {
        this.#files = files;
        for (const listener of this.#listeners) listener(this.serverOptions);
      },
      (error: Error) => this.#warn(`could not load the new TLS certificate, keeping the last one: ${error.message}`),
    );
  };
}
