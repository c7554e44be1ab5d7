/** For each library: the names that its recipe in the manual assumes, and a function that logs a user in. */
import { Auth } from '@auth/core';
import { getToken } from '@auth/core/jwt';
import Credentials from '@auth/core/providers/credentials';
import { betterAuth } from 'better-auth';
import { memoryAdapter } from 'better-auth/adapters/memory';
import { getMigrations } from 'better-auth/db/migration';
import { twoFactor } from 'better-auth/plugins';

export { toNodeHandler } from 'better-auth/node';

const SITE = 'https://localhost';
const secret = crypto.randomUUID();

/** A user's id is their name, as in the recipes' lists of members. */
const idIsName = { user: { create: { before: (user) => ({ data: { ...user, id: user.name } }) } } };

export function createBetterAuth({ databaseHooks, ...options }) {
  return betterAuth({
    secret,
    // hashing would take most of a test's time
    emailAndPassword: { enabled: true, password: { hash: (text) => text, verify: () => true } },
    telemetry: { enabled: false },
    logger: { disabled: true },
    databaseHooks: { ...idIsName, ...databaseHooks },
    ...options,
  });
}

export async function createTables(database) {
  await (await getMigrations({ database, logger: { disabled: true } })).runMigrations();
}

export function withBetterAuth(options = {}) {
  const database = memoryAdapter({ user: [], session: [], account: [], verification: [], twoFactor: [] });
  const plugins = [twoFactor({ skipVerificationOnEnable: true })];
  const auth = createBetterAuth({ baseURL: SITE, database, plugins, ...options });
  const logIn = (name) => {
    const body = { name, email: `${name}@example.com`, password: 'a long password' };
    return auth.api.signUpEmail({ body, asResponse: true });
  };
  return { given: { auth }, logIn };
}

export function withAuthJs() {
  const logIn = async (id) => {
    const providers = [Credentials({ authorize: () => ({ id }) })];
    const config = { secret, providers, basePath: '/auth', trustHost: true };
    const csrf = await Auth(new Request(`${SITE}/auth/csrf`), config);
    const cookie = csrf.headers.getSetCookie().map((each) => each.split(';')[0]).join('; ');
    const form = { method: 'POST', headers: { cookie }, body: new URLSearchParams(await csrf.json()) };
    return Auth(new Request(`${SITE}/auth/callback/credentials`, form), config);
  };
  return { given: { getToken, process: { env: { AUTH_SECRET: secret, NODE_ENV: 'production' } } }, logIn };
}
