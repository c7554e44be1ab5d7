/** For each library: what its recipe in the manual assumes, and the cookie of a user who has logged in. */
import { Auth } from '@auth/core';
import { getToken } from '@auth/core/jwt';
import Credentials from '@auth/core/providers/credentials';
import { betterAuth } from 'better-auth';
import { memoryAdapter } from 'better-auth/adapters/memory';

const SITE = 'https://localhost';
const secret = crypto.randomUUID();

function cookieOf({ headers }) {
  return headers.getSetCookie().map((cookie) => cookie.split(';')[0]).join('; ');
}

export async function withBetterAuth() {
  const auth = betterAuth({
    baseURL: SITE,
    secret,
    database: memoryAdapter({ user: [], session: [], account: [], verification: [] }),
    emailAndPassword: { enabled: true },
    telemetry: { enabled: false },
  });
  const body = { name: 'Alice', email: 'alice@example.com', password: 'a long password' };
  const login = await auth.api.signUpEmail({ body, asResponse: true });
  return { given: { auth }, cookie: cookieOf(login), user: (await login.json()).user.id };
}

export async function withAuthJs() {
  const providers = [Credentials({ authorize: () => ({ id: 'alice' }) })];
  const config = { secret, providers, basePath: '/auth', trustHost: true };
  const csrf = await Auth(new Request(`${SITE}/auth/csrf`), config);
  const form = { method: 'POST', headers: { cookie: cookieOf(csrf) }, body: new URLSearchParams(await csrf.json()) };
  const login = await Auth(new Request(`${SITE}/auth/callback/credentials`, form), config);
  const process = { env: { AUTH_SECRET: secret, NODE_ENV: 'production' } };
  return { given: { getToken, process }, cookie: cookieOf(login), user: 'alice' };
}
