/** The manual's hook for Better Auth, on the routes that end or replace a session. */

import { evaluate, readBlocks } from '../docs/recipes.js';
import { testsThatNeed } from '../needs.js';
import { HAS_LOGINS, INSTALL_LOGINS, loadSessions } from './login-libraries.js';

const testWithLogins = testsThatNeed(HAS_LOGINS, `run ${INSTALL_LOGINS}`);
const hook = (await readBlocks()).find(
  ({ page, code }) => page.endsWith('access.md') && code.includes('databaseHooks'),
)!.code;

testWithLogins('the hook waits for the new cookie of a replaced session, but not at a logout', async (t) => {
  const checks = new Set<string>();
  const node = { reauthenticate: async () => checks.add('at once') };
  const given = { node, setTimeout: () => checks.add('later') };
  const site = (await loadSessions()).withBetterAuth(await evaluate(hook, given, 'options'));
  const password = 'a long password';
  const newPassword = { currentPassword: password, newPassword: password, revokeOtherSessions: true };
  const routes = [
    ['changePassword', newPassword, 'later'],
    ['enableTwoFactor', { password }, 'later'],
    ['disableTwoFactor', { password }, 'later'],
    ['signOut', undefined, 'at once'],
    ['revokeSessions', undefined, 'at once'],
  ] as const;

  for (const [route, body, expected] of routes) {
    const login: Response = await site.logIn(route);
    const cookie = login.headers.getSetCookie()[0]!.split(';')[0]!;
    checks.clear();
    await site.given.auth.api[route]({ body, headers: new Headers({ cookie }) });
    t.deepEqual([...checks], [expected], route);
  }
});
