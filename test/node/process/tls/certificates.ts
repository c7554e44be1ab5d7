/** Certificate authorities made with openssl, each for one test. */
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';

const run = promisify(execFile);
/** Options with which `openssl req` makes a new key. */
const KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];

export interface CertificateFiles {
  readonly tlsCert: string;
  readonly tlsKey: string;
}

export class Authority {
  readonly directory: string;

  private constructor(directory: string) {
    this.directory = directory;
  }

  static async make(t: ExecutionContext): Promise<Authority> {
    const directory = await mkdtemp(join(tmpdir(), 'halod-tls-'));
    t.teardown(() => rm(directory, { recursive: true, force: true }));
    const authority = new Authority(directory);
    const files = ['-keyout', join(directory, 'ca.key'), '-out', authority.file];
    await run('openssl', ['req', '-x509', ...KEY, '-subj', '/CN=authority', '-days', '2', ...files]);
    return authority;
  }

  /** Its own certificate, for `--tls-ca`. */
  get file(): string {
    return join(this.directory, 'ca.pem');
  }

  readCertificate(): Promise<string> {
    return readFile(this.file, 'utf8');
  }

  /** Issues a certificate for this machine. It replaces an earlier one with the same name. */
  async issue(name: string, usages = 'serverAuth,clientAuth'): Promise<CertificateFiles> {
    const path = (ending: string): string => join(this.directory, `${name}.${ending}`);
    await writeFile(path('ext'), `subjectAltName=IP:127.0.0.1,DNS:localhost\nextendedKeyUsage=${usages}\n`);
    const files = await this.#request(name);
    const signer = ['-CA', this.file, '-CAkey', join(this.directory, 'ca.key'), '-CAcreateserial', '-days', '2'];
    await run('openssl', ['x509', '-req', ...signer, '-extfile', path('ext'), '-in', path('csr'), '-out', path('pem')]);
    return files;
  }

  /** Writes a new key and a signing request, and returns where the certificate belongs. */
  async #request(name: string): Promise<CertificateFiles> {
    const path = (ending: string): string => join(this.directory, `${name}.${ending}`);
    await run('openssl', ['req', '-new', ...KEY, '-subj', `/CN=${name}`, '-keyout', path('key'), '-out', path('csr')]);
    return { tlsCert: path('pem'), tlsKey: path('key') };
  }

  /** Like `issue`, but valid between these days from now, which only `openssl ca` can do in all versions. */
  async issueForDays(name: string, from: number, to: number): Promise<CertificateFiles> {
    const files = await this.#request(name);
    const config = 'database=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\npolicy=any\n[any]\nCN=supplied';
    for (const [file, text] of Object.entries({ config: `[test]\n${config}\n`, index: '', serial: '01\n' }))
      await writeFile(join(this.directory, file), text);
    const dateOf = (days: number): string =>
      new Date(Date.now() + days * 86_400_000).toISOString().replace(/[-:T]|\.\d+/g, '');
    const signer = ['-config', 'config', '-name', 'test', '-cert', this.file, '-keyfile', 'ca.key'];
    const content = ['-startdate', dateOf(from), '-enddate', dateOf(to), '-in', `${name}.csr`, '-out', files.tlsCert];
    await run('openssl', ['ca', '-batch', '-notext', ...signer, ...content], { cwd: this.directory });
    return files;
  }
}
