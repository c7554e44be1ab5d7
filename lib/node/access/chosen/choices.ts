/** Calls the app's `subscriptions`, and keeps a `Choice` for each user who reads on this node or has just done so. */
import { HalodError } from '../../../base/errors.js';
import type { Core } from '../../../core/core.js';
import { isForApps, isOfSource } from '../../../core/delivery/grants.js';
import { withTimeout } from '../auth/app-decisions.js';
import { errorOfHook } from '../auth/app-errors.js';
import type { Access } from '../auth/authenticator.js';
import { isChannel } from '../auth/authorizer.js';
import type { AppCallbacks } from '../auth/hooks.js';
import type { RecheckSchedule } from '../auth/recheck-schedule.js';
import type { RevokerPorts } from '../auth/revoker.js';
import { Choice, type ChoicePorts } from './choice.js';

type ChoicesPorts = RevokerPorts & { readonly rechecks: RecheckSchedule };

export class Choices implements ChoicePorts {
  readonly channelsMax: number;
  readonly now: () => number;
  readonly warn: (text: string) => void;
  readonly #core: () => Core;
  readonly #rechecks: RecheckSchedule;
  readonly #app: Pick<AppCallbacks, 'subscriptions'>;
  /** A user has one choice for each `info`, because the app may choose by it. */
  readonly #byUser = new Map<string, readonly Choice[]>();

  constructor(app: Pick<AppCallbacks, 'subscriptions'>, channelsMax: number, ports: ChoicesPorts) {
    const { core, now, warn, rechecks } = ports;
    this.#rechecks = rechecks;
    this.#app = app;
    this.channelsMax = channelsMax;
    this.#core = core;
    this.now = now;
    this.warn = warn;
  }

  get core(): Core {
    return this.#core();
  }

  get isEnabled(): boolean {
    return this.#app.subscriptions !== undefined;
  }

  /** Adds the user's choice to the client's grants, without asking the app yet. */
  attachTo(access: Access): Access {
    if (!this.isEnabled || access.user === '') return access;
    const known = this.#byUser.get(access.user)?.find(({ client }) => client.info === access.info);
    return { ...access, grants: { chosen: known ?? new Choice(access, this), ...access.grants } };
  }

  /** Resolves once the app has answered, and the user's clients follow its answers. */
  refresh(user: string): Promise<unknown> {
    const refresh = (choice: Choice): Promise<void> => {
      const isGone = (): boolean => !this.#byUser.get(user)?.includes(choice);
      const inTurn = this.#rechecks.turnsOf({ user, isGone }, { isUrgent: true });
      return this.#rechecks.untilAnswered(choice, isGone, () => choice.refresh(inTurn));
    };
    return Promise.all((this.#byUser.get(user) ?? []).map(refresh));
  }

  setInUse(choice: Choice, isInUse: boolean): void {
    const { user } = choice.client;
    const choices = this.#byUser.get(user)?.filter((other) => other !== choice) ?? [];
    if (isInUse) choices.push(choice);
    if (choices.length === 0) this.#byUser.delete(user);
    else this.#byUser.set(user, choices);
  }

  async askApp({ client: { user, info } }: Choice): Promise<readonly string[]> {
    try {
      const who = { user, info: info === '' ? undefined : (JSON.parse(info) as unknown) };
      const answer: unknown = await withTimeout<unknown>(this.#app.subscriptions?.(who));
      if (!Array.isArray(answer)) throw new Error('it must return an array of channel names');
      return [...new Set(answer)].filter((name) => name !== `@${user}` && this.#isShared(name));
    } catch (error) {
      // a user whom the app refuses has no channels
      if (!errorOfHook('subscriptions', error, 'forbidden', this.warn).retry) return [];
      if (error instanceof HalodError) this.warn(`subscriptions failed, so the client tries again: ${error.message}`);
      throw new HalodError('unavailable', "the application could not list the user's channels; try again");
    }
  }

  /** Users often name their rooms, so one bad name must neither lock out the members nor open a private channel. */
  #isShared(name: unknown): boolean {
    if (typeof name === 'string' && isChannel(name) && name[0] !== '@' && !isForApps(name) && !isOfSource(name))
      return true;
    const shown = typeof name === 'string' ? JSON.stringify(name.slice(0, 100)) : `a value of type ${typeof name}`;
    this.warn(`subscriptions returned ${shown}, which is ignored because it is not the name of a shared channel`);
    return false;
  }
}
