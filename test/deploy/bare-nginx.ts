/** An nginx on the node's machine, as people write it by hand. */
import { type ExampleProxy, NGINX } from './proxies.js';

const WEBSOCKETS =
  'proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "Upgrade";';

/** The node cannot tell its requests from those of a local program. */
export const SILENT_NGINX = nginxWith(WEBSOCKETS);
export const FORWARDING_NGINX = nginxWith(`${WEBSOCKETS} proxy_set_header X-Forwarded-For $remote_addr;`);

function nginxWith(settings: string): ExampleProxy {
  const siteOf = (port: number, node?: string): string =>
    `server { listen 127.0.0.1:${port}; location / { proxy_pass http://${node}; ${settings} } }`;
  return { ...NGINX, configure: (_, port, [node]) => NGINX.configure(siteOf(port, node), port, []) };
}
