/**
 * Files for browsers: the client as one script, the console with the client's modules, and the files of `--assets`. They are
 * read once into a map, so the path of a request never reaches the file system.
 */
import { createHash } from 'node:crypto';
import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { extname, join, sep } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { HalodError } from '../../../base/errors.js';
import { OptionError } from '../../../config/options.js';
import type { Target } from '../../process/net/target.js';

interface StaticFile {
  readonly type: string;
  readonly bytes: Buffer;
  readonly etag: string;
  /** Set for the client's script, which pages of any origin load. */
  readonly gzipped?: Buffer;
}

/** Other files are not served, because a directory may also hold sources, keys or backups. */
const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.htm': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.mjs': 'text/javascript; charset=utf-8',
  '.wasm': 'application/wasm',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.png': 'image/png',
  '.jpg': 'image/jpeg',
  '.jpeg': 'image/jpeg',
  '.gif': 'image/gif',
  '.webp': 'image/webp',
  '.avif': 'image/avif',
  '.ico': 'image/x-icon',
  '.json': 'application/json; charset=utf-8',
  '.txt': 'text/plain; charset=utf-8',
  '.xml': 'application/xml',
  '.pdf': 'application/pdf',
  '.webmanifest': 'application/manifest+json',
  '.woff2': 'font/woff2',
  '.woff': 'font/woff',
  '.ttf': 'font/ttf',
  '.otf': 'font/otf',
  '.mp3': 'audio/mpeg',
  '.ogg': 'audio/ogg',
  '.wav': 'audio/wav',
  '.mp4': 'video/mp4',
  '.webm': 'video/webm',
};

const FILES_MAX = 2_000;
const FILE_BYTES_MAX = 16 * 1024 * 1024;

/** Pages may connect to other nodes, but may not load files from elsewhere, run inline scripts or be framed. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'self'",
  "script-src 'self' 'wasm-unsafe-eval'",
  'connect-src * ws: wss:',
  "img-src 'self' data:",
  "style-src 'self' 'unsafe-inline'",
  "object-src 'none'",
  "base-uri 'none'",
  "frame-ancestors 'none'",
].join('; ');

export class StaticFiles {
  readonly #servesClientModules: boolean;
  readonly #hasConsolePage: boolean;
  readonly #assetsDirectory: string;
  #files: Promise<ReadonlyMap<string, StaticFile>> | null = null;
  #consoleFiles: Promise<ReadonlyMap<string, StaticFile>> | null = null;

  /** `hasConsolePage`: false if `/console` is only at the admin port. The client module is served here either way. */
  constructor(options: { readonly console: boolean; readonly assets: string }, hasConsolePage: boolean) {
    this.#hasConsolePage = options.console && hasConsolePage;
    this.#servesClientModules = options.console;
    this.#assetsDirectory = options.assets;
  }

  /** @throws OptionError if the directory of assets cannot be read */
  async check(): Promise<void> {
    if (this.#assetsDirectory === '') return;
    const found = await stat(this.#assetsDirectory).catch((error: Error) => error);
    if (!(found instanceof Error) && found.isDirectory()) return;
    const why = found instanceof Error ? found.message : `${this.#assetsDirectory} is not a directory`;
    throw new OptionError('--assets', `--assets: ${why}`);
  }

  /** Sends the file. If there is none, sends nothing and resolves with false. */
  async send({ path, search }: Target, response: ServerResponse): Promise<boolean> {
    const name = nameOf(path);
    const isConsolePage = this.#hasConsolePage && /^\/console(?:\/?$|\/assets\/)/.test(name);
    if (isConsolePage) this.#consoleFiles ??= loadConsolePage();
    else this.#files ??= this.#load();
    const files = await (isConsolePage ? this.#consoleFiles : this.#files)!;
    const file = files.get(name) ?? (name.endsWith('/') ? files.get(`${name}index.html`) : undefined);
    if (file === undefined) {
      // links in a directory's page need the slash; the location is relative, because the node may be below a path
      if (files.has(`${name}/index.html`)) return redirect(response, `./${path.split('/').at(-1)}/${search}`);
      // if the app has no start page, `/` leads to the console
      return path === '/' && this.#hasConsolePage && redirect(response, consoleFromRoot(response.req));
    }
    response.setHeader('etag', file.etag);
    response.setHeader('cache-control', 'no-cache');
    response.setHeader('content-security-policy', CONTENT_SECURITY_POLICY);
    response.setHeader('x-content-type-options', 'nosniff');
    response.setHeader('referrer-policy', 'no-referrer');
    const isClientScript = file.gzipped !== undefined;
    if (isClientScript) response.setHeader('access-control-allow-origin', '*').setHeader('vary', 'accept-encoding');
    if (matchesEtag(response.req.headers['if-none-match'], file.etag)) {
      response.writeHead(304).end();
      return true;
    }
    // `gzip;q=0` means that the client does not accept gzip
    const acceptsGzip = /\bgzip\b(?!;\s*q=0(?![.\d]*[1-9]))/.test(response.req.headers['accept-encoding'] ?? '');
    const gzipped = acceptsGzip ? file.gzipped : undefined;
    if (gzipped) response.setHeader('content-encoding', 'gzip');
    const bytes = gzipped ?? file.bytes;
    response.writeHead(200, { 'content-type': file.type, 'content-length': bytes.length }).end(bytes);
    return true;
  }

  async #load(): Promise<ReadonlyMap<string, StaticFile>> {
    const files = new Map<string, StaticFile>();
    if (this.#assetsDirectory !== '') await addDirectory(files, this.#assetsDirectory, '');
    const { CLIENT_SCRIPT, CLIENT_MODULES } = await import('./page-files.js');
    await addClientScripts(files, CLIENT_SCRIPT);
    if (this.#servesClientModules) addConsoleFiles(files, CLIENT_MODULES);
    return files;
  }
}

/** The console's page with its chart library. */
async function loadConsolePage(): Promise<ReadonlyMap<string, StaticFile>> {
  const files = new Map<string, StaticFile>();
  addConsoleFiles(files, (await import('./page-files.js')).CONSOLE_FILES);
  const page = files.get('/console/assets/index.html')!;
  // The page's links are relative because the node may be mounted under a path, so `/console` and `/console/` need
  // different links.
  for (const [path, assets] of Object.entries({ '/console': './console/assets/', '/console/': './assets/' }))
    files.set(path, { ...page, bytes: Buffer.from(page.bytes.toString().replaceAll('="./', `="${assets}`)) });
  return files;
}

/** A relative link. In an app's server, the root may also be requested without a slash at its end, as in `/halod`. */
function consoleFromRoot({ originalUrl = '/' }: IncomingMessage & { readonly originalUrl?: string }): string {
  const lastSegment = originalUrl.split('?')[0]!.split('/').at(-1);
  return lastSegment === '' ? './console' : `./${lastSegment}/console`;
}

/**
 * The key under which the file at this path is cached, or `?` for an invalid path, which matches no file. It is
 * normalized because macOS stores accents as separate characters.
 */
function nameOf(path: string): string {
  try {
    return decodeURIComponent(path).normalize();
  } catch {
    return '?';
  }
}

function redirect(response: ServerResponse, location: string): true {
  response.writeHead(302, { location, 'content-length': 0 }).end();
  return true;
}

/** `If-None-Match` is a list, and a proxy that compresses a file marks its tag as weak, with `W/`. */
function matchesEtag(header: string | undefined, etag: string): boolean {
  return header !== undefined && (header === '*' || header.includes(etag.replace('W/', '')));
}

function digestOf(content: string | Buffer): string {
  return createHash('sha256').update(content).digest('base64url');
}

/** The script defines the variable `halod`, which is global only if it is not loaded as a module. */
async function addClientScripts(files: Map<string, StaticFile>, script: string): Promise<void> {
  const exports = 'export const { connect, publisher, slotOf, ERRORS, HalodError } = halod;\n';
  for (const [path, text] of Object.entries({ '/v1/client.js': script, '/v1/client.mjs': script + exports })) {
    const etag = `W/"${digestOf(text)}"`;
    files.set(path, { type: TYPES['.js']!, bytes: Buffer.from(text), etag, gzipped: await promisify(gzip)(text) });
  }
}

function addConsoleFiles(files: Map<string, StaticFile>, texts: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(texts))
    files.set(`/console/${name}`, {
      type: TYPES[extname(name)]!,
      bytes: Buffer.from(text),
      etag: `"${digestOf(text)}"`,
    });
}

async function addDirectory(files: Map<string, StaticFile>, directory: string, prefix: string): Promise<void> {
  let names: string[];
  try {
    names = await readdir(directory, { recursive: true });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw error;
  }
  const root = (await realpath(directory)) + sep;
  for (const name of names) {
    const type = TYPES[extname(name).toLowerCase()];
    // hidden files are not meant for browsers
    if (type === undefined || name.split(sep).some((part) => part.startsWith('.'))) continue;
    // a symbolic link may lead out of the directory, or be broken
    const file = await realpath(join(directory, name)).catch(() => '');
    if (!file.startsWith(root)) continue;
    const found = await stat(file);
    // one large file must not keep the others from being served
    if (!found.isFile() || found.size > FILE_BYTES_MAX) continue;
    if (files.size >= FILES_MAX) throw new HalodError('internal', `${directory} has more than ${FILES_MAX} files`);
    const bytes = await readFile(file);
    // from the content, because the time of a file differs between nodes, and is the same in all builds of an image
    const etag = `"${digestOf(bytes)}"`;
    files.set(`${prefix}/${name.split(sep).join('/')}`.normalize(), { type, bytes, etag });
  }
}
