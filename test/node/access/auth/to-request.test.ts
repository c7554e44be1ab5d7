import { AsyncLocalStorage } from 'node:async_hooks';
import type { IncomingMessage } from 'node:http';
import test from 'ava';
import { createNode, toRequest } from '../../../../lib/index.js';
import { TestSocket } from '../../running.js';

test('the standard request has the URL that the client has asked for', (t) => {
  const urlOf = (headers: object, socket = {}): string =>
    toRequest({ headers, socket, url: '/v1/ws', originalUrl: '/halod/v1/ws?a=1' } as unknown as IncomingMessage).url;
  const forwarded = { 'x-forwarded-host': 'app.example, inner', 'x-forwarded-proto': 'https,http' };
  t.is(urlOf({ host: 'app:3000' }), 'http://app:3000/halod/v1/ws?a=1');
  t.is(urlOf({ host: 'app:3000', ...forwarded }), 'https://app.example/halod/v1/ws?a=1');
  t.is(urlOf({ ':authority': 'app.example' }, { encrypted: true }), 'https://app.example/halod/v1/ws?a=1');
  t.is(urlOf({ host: 'not a host' }), 'http://localhost/halod/v1/ws?a=1');
});

test("`authenticate` sees the client's token as a header, and the async context of the middleware", async (t) => {
  const tenant = new AsyncLocalStorage<string>();
  const node = await createNode({
    port: 0,
    slots: 16,
    use: (_request, _response, next) => tenant.run('acme', next),
    authenticate: (req) => ({ user: `${tenant.getStore()}-${toRequest(req).headers.get('authorization')?.slice(7)}` }),
  });
  t.teardown(() => node.close({ drain: false }).finally(() => tenant.disable()));
  t.is((await new TestSocket(t, `${node.url}/v1/ws?token=alice`).waitFor('connected')).user, 'acme-alice');
});
