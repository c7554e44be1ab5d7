/**
 * The files of `--tls-cert`, `--tls-key` and `--tls-ca`. They are read again when they change, so that a renewed
 * certificate is used for new connections without a restart. If certificate and key do not match, for example while the
 * files are being replaced, the old ones stay in use. Valid files are also not replaced by expired or not yet valid ones,
 * or by a certificate that no longer names the node's host, or that other nodes would no longer trust.
 */
import { X509Certificate } from 'node:crypto';
import { unwatchFile, watchFile } from 'node:fs';
import { isIP } from 'node:net';
import { type ConnectionOptions, createSecureContext, type TlsOptions } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { type NodeOptions, OptionError } from '../../../config/options.js';
import { expiryTimesOf, readCertificates, readKey, whyOutOfDate } from './pem.js';
import { whyUntrusted } from './trust.js';

type Options = Pick<NodeOptions, 'tlsCert' | 'tlsKey' | 'tlsCa' | 'mutualTls'>;

interface Files {
  readonly cert?: string;
  readonly key?: string;
  readonly ca?: string;
}

const FILE_CHECK_INTERVAL_MS = 5_000;
const DATE_CHECK_INTERVAL_MS = 60_000;

export class Certificate {
  readonly #options: Options;
  readonly #warn: (text: string) => void;
  #files: Files = {};
  #expiresAt = Number.NaN;
  /** New files that are worse than the current ones. They are used as soon as they are valid and no longer worse. */
  #postponedFiles: Files | null = null;
  #hasWarnedOfDates = false;
  #url = '';
  #onRenewal: (() => void) | undefined;
  #timer: NodeJS.Timeout | undefined;
  readonly #listeners: ((options: TlsOptions) => void)[] = [];

  constructor(options: Options, warn: (text: string) => void) {
    this.#options = options;
    this.#warn = warn;
  }

  /** @throws OptionError if a file cannot be used */
  async open(): Promise<void> {
    await this.#use(await this.#read());
    if (this.#paths.length > 0) this.#timer = setInterval(() => this.#checkDates(), DATE_CHECK_INTERVAL_MS).unref();
    for (const path of this.#paths)
      watchFile(path, { interval: FILE_CHECK_INTERVAL_MS, persistent: false }, this.#onFileChange);
  }

  close(): void {
    clearInterval(this.#timer);
    for (const path of this.#paths) unwatchFile(path, this.#onFileChange);
  }

  /** Resolves with whether the files have changed. If it rejects, the old ones stay in use. */
  async reload(): Promise<boolean> {
    const files = await this.#read();
    this.#postponedFiles = null;
    if (isDeepStrictEqual(files, this.#files)) return false;
    return this.#useUnlessWorse(files);
  }

  /** Resolves with false if another call has taken over meanwhile. */
  async #useUnlessWorse(files: Files): Promise<boolean> {
    this.#postponedFiles = files;
    const problem = await this.#whyWorse(files);
    if (this.#postponedFiles !== files) return false;
    if (problem !== undefined) throw new Error(problem);
    await this.#use(files);
    return true;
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

  /** In milliseconds since 1970; NaN without certificates. */
  get expiresAt(): number {
    return this.#expiresAt;
  }

  onChange(listener: (options: TlsOptions) => void): void {
    this.#listeners.push(listener);
  }

  /** `listener` is called when new files come into use without a call of `reload`. */
  onRenewal(listener: () => void): void {
    this.#onRenewal = listener;
  }

  /** From now on, each certificate is checked against the host of the node's URL. */
  setUrl(url: string): void {
    this.#url = url;
    this.#checkHost();
  }

  #checkHost(): void {
    if (!isValidFor(this.#files, this.#url))
      this.#warn(`the TLS certificate is not for ${this.#url}; set --advertise to an address that it names`);
  }

  /** Why clients that accept the current files would refuse these; undefined if they would not. */
  async #whyWorse(files: Files): Promise<string | undefined> {
    if (dateProblemOf(this.#files) !== undefined) return undefined;
    const losesHost = isValidFor(this.#files, this.#url) && !isValidFor(files, this.#url);
    const problem =
      dateProblemOf(files) ?? (losesHost ? `the certificate of --tls-cert is not for ${this.#url}` : undefined);
    // a change of the authorities must not wait for a certificate, because it may withdraw one that has leaked
    if (problem !== undefined || files.ca !== this.#files.ca) return problem;
    const { mutualTls } = this.#options;
    const isTrustedNow = (await whyUntrusted(this.#files, mutualTls)) === undefined;
    return isTrustedNow ? whyUntrusted(files, mutualTls) : undefined;
  }

  get #paths(): string[] {
    const { tlsCert, tlsKey, tlsCa } = this.#options;
    return [tlsCert, tlsKey, tlsCa].filter((path) => path !== '');
  }

  async #read(): Promise<Files> {
    const { tlsCert, tlsKey, tlsCa } = this.#options;
    // even an empty context loads the root certificates, which slows the start
    if (this.#paths.length === 0) return {};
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

  async #use(files: Files): Promise<void> {
    this.#files = files;
    this.#expiresAt = expiryOf(files);
    this.#postponedFiles = null;
    this.#hasWarnedOfDates = false;
    for (const listener of this.#listeners) listener(this.serverOptions);
    this.#checkHost();
    this.#checkDates();
    // without --tls-ca, this may be a single node whose clients trust a private authority
    if (files.ca === undefined || dateProblemOf(files) !== undefined) return;
    const problem = await whyUntrusted(files, this.#options.mutualTls);
    if (problem !== undefined) this.#warn(`${problem}; nodes with the same --tls-ca refuse new links with this node`);
  }

  #checkDates(): void {
    const postponed = this.#postponedFiles;
    if (postponed !== null && dateProblemOf(postponed) === undefined) {
      this.#useUnlessWorse(postponed).then(
        (hasChanged) => hasChanged && this.#onRenewal?.(),
        // the operator was warned when the files were postponed
        () => undefined,
      );
      return;
    }
    const problem = dateProblemOf(this.#files);
    if (problem !== undefined && !this.#hasWarnedOfDates)
      this.#warn(`${problem}; new TLS connections that check it fail until the file is replaced`);
    this.#hasWarnedOfDates = problem !== undefined;
  }

  readonly #onFileChange = (): void => {
    this.reload().then(
      (hasChanged) => hasChanged && this.#onRenewal?.(),
      (error: Error) => this.#warn(`could not load the new TLS certificate, keeping the last one: ${error.message}`),
    );
  };
}

/** Whether the certificate names the host of this URL. If not, clients refuse it. True without TLS. */
function isValidFor({ cert }: Files, url: string): boolean {
  if (cert === undefined || !url.startsWith('https:')) return true;
  const certificate = new X509Certificate(cert);
  const host = new URL(url).hostname.replace(/^\[|\]$/g, '');
  return (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined;
}

/** Only the leaf of a chain is checked, because clients may verify it through other intermediates. At least one authority must be valid. */
function dateProblemOf({ cert, ca }: Files): string | undefined {
  const [leafProblem] = cert === undefined ? [] : whyOutOfDate(cert);
  if (leafProblem !== undefined) return `the certificate of --tls-cert ${leafProblem}`;
  if (ca === undefined) return undefined;
  const problems = whyOutOfDate(ca);
  return problems.every((problem) => problem !== undefined) ? `the certificate of --tls-ca ${problems[0]}` : undefined;
}

/** The earlier of two times: the expiry of the node's certificate, and that of the longest-lived CA certificate. */
function expiryOf({ cert, ca }: Files): number {
  const times: number[] = [];
  if (cert !== undefined) times.push(expiryTimesOf(cert)[0]!);
  if (ca !== undefined) times.push(Math.max(...expiryTimesOf(ca)));
  return times.length === 0 ? Number.NaN : Math.min(...times);
}
