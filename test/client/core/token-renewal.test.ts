/** What happens to a client and its calls while its token is being replaced. */
import test from 'ava';
import { CLOSE, HalodError, withSubcode } from '../../../lib/base/errors.js';
import { CLIENT_LIMITS } from '../../../lib/client/core/limits.js';
import { PatternSubscription } from '../../../lib/client/pattern-subscription.js';
import { runPattern } from '../../../lib/client/patterns.js';
import { TokenSource } from '../../../lib/client/token-source.js';
import { ExpiredToken } from '../../../lib/node/access/auth/tokens.js';
import { ScriptedClient } from './script.js';

const EXPIRED = new ExpiredToken();

function loggedIn(): ScriptedClient {
  const s = new ScriptedClient({ token: 'callback' }).start();
  s.core.setToken('t1', s.now);
  s.accept({ user: 'ann' });
  return s;
}

test('a synchronous throw in getToken is reported asynchronously', async (t) => {
  const errors: Error[] = [];
  const source = new TokenSource(() => {
    throw new Error('not logged in');
  });
  const request = source.request(t.fail, (error) => errors.push(error));
  t.is(errors.length, 0);
  await request;
  t.is(errors.length, 1);
});

test('waiting publishes are not sent as the next user', (t) => {
  const s = loggedIn();
  const sent = s.publish('room', '1');
  s.flush();
  s.lose(s.newestConnection, CLOSE.unauthorized);
  const queued = s.publish('room', '2');
  s.core.setToken('t2', s.now);
  const connection = s.accept({ user: 'bob' });
  t.like([sent.outcome, queued.outcome], [{ error: { code: 'unknown' } }, { error: { code: 'unauthorized' } }]);
  s.publish('room', '3');
  s.flush();
  t.like(s.takeSent(connection, 'publish'), [{ messages: [{ data: '3', seq: 1 }] }]);
});

test('calls that meet an expired token share one renewal, and are sent again', (t) => {
  const s = loggedIn();
  const connection = s.newestConnection;
  const takeCalls = () => [...s.takeSent(connection, 'publish'), ...s.takeSent(connection, 'history')];
  s.publish('room', '1');
  s.core.query({ type: 'history', channel: 'room' }, () => t.fail(), s.now);
  s.flush();
  for (const { ref } of takeCalls()) {
    s.receive(connection, { type: 'error', ref, error: EXPIRED.toBody() });
    s.core.setToken('t2', s.now);
  }
  s.advance(500);
  t.deepEqual([s.tokensRequested, takeCalls().length], [2, 2]);
});

test('a call that needs the API key fails without a new token', (t) => {
  const s = loggedIn();
  const sent = s.publish('room', '1');
  s.flush();
  const { ref } = s.takeSent(s.newestConnection, 'publish')[0]!;
  const error = withSubcode('needs-api-key', new HalodError('unauthorized', 'only for apps')).toBody();
  s.receive(s.newestConnection, { type: 'error', ref, error });
  t.deepEqual([s.tokensRequested, sent.outcome], [1, { error }]);
});

test('a client tries expired tokens for longer than invalid ones, but not forever', (t) => {
  const s = loggedIn();
  for (let i = 0; i < CLIENT_LIMITS.staleTokenTriesMax; i++) {
    s.lose(s.newestConnection, CLOSE.unauthorized, EXPIRED.message);
    s.advance(11_000);
    s.core.setToken('t1', s.now);
  }
  t.is(s.core.state.state, 'connecting');
  s.lose(s.newestConnection, CLOSE.unauthorized, EXPIRED.message);
  t.is(s.core.state.state, 'closed');
});

test('a pattern keeps asking while the token is expired', async (t) => {
  const { core } = loggedIn();
  const errors = [EXPIRED, EXPIRED, new HalodError('bad-position', 'final')];
  const pattern = new PatternSubscription('a:*', async (subscription, listeners) => {
    // a client loads the reader asynchronously too
    await Promise.resolve();
    return runPattern(
      subscription,
      {},
      {},
      {
        client: { state: core.state, on: () => {}, off: () => {} },
        core,
        listeners,
        query: () => Promise.reject(errors.shift()),
        isForApplication: () => true,
        onActive: () => {},
      },
    );
  });
  t.like(await new Promise((resolve) => pattern.on('error', resolve)), { code: 'bad-position' });
});
