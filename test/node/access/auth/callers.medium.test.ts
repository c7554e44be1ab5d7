/** Calls every route with every kind of credential, and with none. */
import test from 'ava';
import { CALLS, type CallName } from '../../../../lib/node/entrances/routes/calls.js';
import {
  ALL,
  API_PARAMS,
  API_ROWS,
  bearer,
  CONNECTING,
  CREDENTIALS,
  HELLO_ROWS,
  ROWS,
  securedNode,
  type TestCaller,
  UNKNOWN,
} from '../../entrances/pipeline/entrances.js';
import { TestSocket, until } from '../../running.js';

/** `allowed`, or the status and code of a refusal of the caller. */
async function outcomeOf(url: string, method: string, headers: object, body?: object): Promise<string> {
  const response = await fetch(url, {
    method,
    headers: { accept: 'application/x-ndjson', 'content-type': 'application/json', ...headers },
    ...(body && { body: JSON.stringify(body) }),
  });
  if (response.ok) return response.body!.cancel().then(() => 'allowed');
  const { error } = (await response.json()) as { error: { code: string } };
  // these are refused for their content: no upgrade, and no valid packet
  return url.includes('/v1/socket/') && response.status === 400 ? 'allowed' : `${response.status} ${error.code}`;
}

function expectedOf(caller: TestCaller, allowed: readonly TestCaller[]): string {
  if (caller === 'apiKey' || allowed.includes(caller)) return 'allowed';
  return UNKNOWN.includes(caller) || caller === 'token' ? '401 unauthorized' : '403 forbidden';
}

for (const port of ['public', 'admin']) {
  test(`each route of the ${port} port admits the callers of its row, and no others`, async (t) => {
    const node = await securedNode(t, { adminPort: port === 'admin' ? 0 : null });
    for (const [name, [allowed, path, body]] of Object.entries(ROWS)) {
      // only the public port has sockets
      const url = name === 'socketPacket' ? node.url : node.adminUrl || node.url;
      for (const caller of ALL) {
        const expected = expectedOf(caller, allowed);
        t.is(
          await outcomeOf(url + path, CALLS[name as CallName].method, bearer(caller), body),
          expected,
          `${name}: ${caller}`,
        );
      }
    }
  });
}

test('the questions before a stream or a poll admit the callers of their rows', async (t) => {
  const node = await securedNode(t);
  for (const [question, allowed] of Object.entries(HELLO_ROWS))
    for (const path of ['subscribe', 'poll'])
      for (const caller of ALL) {
        const outcome = await outcomeOf(
          `${node.url}/v1/${path}?hello=${question}&id=node.sixteen-letters0.0`,
          'GET',
          bearer(caller),
        );
        t.is(outcome, expectedOf(caller, allowed), `${question}: ${caller}`);
      }
});

test("each method of Centrifugo's server API admits the callers of its row, in all three forms", async (t) => {
  const node = await securedNode(t);
  const params = API_PARAMS;
  for (const [method, allowed] of Object.entries(API_ROWS)) {
    const forms = { [`/${method}`]: params, '/batch': { commands: [{ [method]: params }] }, '': { method, params } };
    for (const [path, body] of Object.entries(forms))
      for (const caller of ALL) {
        const outcome = await outcomeOf(`${node.url}/api${path}`, 'POST', { 'x-api-key': CREDENTIALS[caller] }, body);
        t.is(outcome, expectedOf(caller, allowed), `${method} at /api${path}: ${caller}`);
      }
  }
});

test('a WebSocket admits only callers that may publish, read or work', async (t) => {
  const node = await securedNode(t);
  for (const caller of ALL) {
    const own = new TestSocket(t, `${node.url}/v1/ws`, [], { headers: bearer(caller) });
    own.ws.once('open', () => own.send({ type: 'connect' }));
    await until(() => own.received.length > 0);
    const expected = expectedOf(caller, CONNECTING);
    t.is(own.of('error')[0]?.error.code ?? 'allowed', expected.replace(/^\d+ /, ''), caller);

    const other = await new TestSocket(t, `${node.url}/connection/websocket`, [], { headers: bearer(caller) }).opened();
    other.send({ id: 1, connect: {} });
    await until(() => other.received.length > 0 || other.closed !== undefined);
    t.is('connect' in (other.received[0] ?? {}), expected === 'allowed', `Centrifugo: ${caller}`);
  }
});

test('a socket opens for the API key, but for no limited key, and for no token that does not name it', async (t) => {
  const node = await securedNode(t);
  for (const caller of ALL) {
    const opening = new TestSocket(t, `${node.url}/v1/socket/db`, [], { headers: bearer(caller) }).opened();
    if (caller === 'apiKey') await t.notThrowsAsync(opening);
    else await t.throwsAsync(opening, { message: UNKNOWN.includes(caller) ? /401/ : /403/ }, caller);
  }
});
