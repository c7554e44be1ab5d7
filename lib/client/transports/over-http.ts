/** Both transports over HTTP in one module, so that a bundler makes one file of them. Only pages without WebSockets load it. */
import { HttpTransport } from './http-transport.js';
import type { OpenTransport } from './transport.js';

export const openSse: OpenTransport = (url, events, context) => new HttpTransport(url, events, context, true);
export const openPoll: OpenTransport = (url, events, context) => new HttpTransport(url, events, context, false);
