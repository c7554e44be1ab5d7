/** Finds the ways in which an app's hooks leave more open than the app probably intends. */
import { usesTokens } from '../../config/complete.js';
import type { NodeOptions } from '../../config/options.js';
import type { AppCallbacks } from './auth/hooks.js';

export const PROTECTING_HOOKS = ['use', 'authenticate', 'authorize', 'onPublish'] as const;

const VISITORS_READ =
  'visitors without a login can read every shared channel, because your own guards do not cover halod; add ' +
  '`anonymous: false` and `authorize` to the options, or `anonymous: true` if the channels are public';
const USERS_READ =
  '`subscriptions` chooses the channels of a user, but any user can also subscribe to all others; add `authorize` ' +
  'to the options, such as `authorize: () => false`, which allows only reading the chosen ones';

/** A warning for each. `hooks`: the options as the app has passed them, in which a hook may be named but missing. */
export function* openDoors(options: NodeOptions, hooks: AppCallbacks): Generator<string> {
  for (const name of PROTECTING_HOOKS)
    if (name in hooks && !hooks[name])
      yield `this node runs without \`${name}\`, because that option is ${hooks[name]}; give it a function, or leave it out`;
  if (hooks.authorize || options.authUrl !== '') return;
  const { authenticate, use, subscriptions } = hooks;
  const hasOnlyTokens = !authenticate && usesTokens(options);
  if ((authenticate || use) && !hasOnlyTokens && options.anonymous === null) yield VISITORS_READ;
  // an identity provider's token without the claim `channels` allows no shared channel
  const tokensRestrict = hasOnlyTokens && (options.tokenRequireChannels || options.tokenSecret.length === 0);
  if (subscriptions && !tokensRestrict) yield USERS_READ;
}
