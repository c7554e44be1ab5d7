/** Connects to a service, which is a server that `--socket` names, over TCP or TLS. */
import { X509Certificate } from 'node:crypto';
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext, type SecureContext } from 'node:tls';
import { OptionError } from '../../../config/options.js';
import { readSockets, type ServiceAddress } from '../../../config/sockets.js';
import { readTextFile } from '../../../config/text.js';

/** After this idle time, TCP keep-alive checks that the service's machine is still there. */
const KEEP_ALIVE_MS = 30_000;
const TLS_ALERT_BYTES = 7;

export interface Service extends ServiceAddress {
  /** Present if the service is reached over TLS. */
  readonly secureContext?: SecureContext;
}

/** Reads the option `sockets`, and the files that it names. @throws OptionError */
export async function loadServices(items: readonly string[]): Promise<ReadonlyMap<string, Service>> {
  const services = new Map<string, Service>();
  for (const [name, address] of readSockets(items)) {
    const trusted = address.caFile === undefined ? {} : { ca: await readAuthority(name, address.caFile) };
    services.set(name, address.isTls ? { ...address, secureContext: createSecureContext(trusted) } : address);
  }
  return services;
}

async function readAuthority(name: string, file: string): Promise<string> {
  const refuse = (why: string): never => {
    throw new OptionError('sockets', `socket: the authority (ca) of ${name} cannot be used: ${why}`);
  };
  const pem = await readTextFile(file).catch((error: Error) => refuse(error.message));
  try {
    // throws if the file has no certificate; TLS would ignore such a file, and then trust no server
    new X509Certificate(pem);
  } catch {
    refuse(`${file} has no certificate in PEM`);
  }
  return pem;
}

/** The socket can be used after `readyEvent`, which over TLS means that the certificate is valid for the host. */
export function dial({ host, port, secureContext }: Service): { readonly socket: Socket; readonly readyEvent: string } {
  // unlike `https`, `tls` sends SNI only if `servername` is set, which must not be an IP address
  const socket =
    secureContext === undefined
      ? connect({ host, port })
      : connectTls({ host, port, secureContext, ...(isIP(host) === 0 && { servername: host }) });
  socket.once('connect', () => socket.setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS));
  return { socket, readyEvent: secureContext === undefined ? 'connect' : 'secureConnect' };
}

/** Detects a service that probably expects TLS: it answers plain bytes with a TLS alert, or closes without any answer. */
export function watchForTls(socket: Socket, onSuspicion: () => void): void {
  const onEnd = (): void => {
    const { bytesRead, bytesWritten, writableEnded } = socket;
    if (!writableEnded && bytesWritten > 0 && (bytesRead === 0 || bytesRead === TLS_ALERT_BYTES)) onSuspicion();
  };
  socket.once('end', onEnd).once('error', onEnd);
}
