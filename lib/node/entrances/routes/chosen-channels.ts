/**
 * How streams and polls get the channels that the app has chosen. A client library names them itself, and sends the digest of
 * its list with each request. For a plain reader, the node adds them.
 */
import type { IncomingMessage } from 'node:http';
import type { ServerMessage } from '../../../wire/messages.js';
import { isStartWord } from '../../../wire/position/after.js';
import type { Access } from '../../access/auth/authenticator.js';
import { choiceOf, hasHadList, LONG_AGO } from '../../access/chosen/choice.js';
import { logIfUndecided, type ReadingContext } from '../../access/reading.js';
import type { Target } from '../../process/net/target.js';
import { streamStartFrom } from '../http/request.js';

interface ReadRequest {
  readonly request: IncomingMessage;
  readonly target: Target;
  readonly access: Access;
}

export function isPlainReader({ request, target }: ReadRequest): boolean {
  return request.method === 'GET' && !['channel', 'subscriptions'].some((name) => target.query.has(name));
}

/** A reader that begins gets a new answer of the app, and so does one with another list, which may be the newer one. @throws HalodError */
export async function loadChoice(read: ReadRequest): Promise<void> {
  const { request, target, access } = read;
  const choice = choiceOf(access);
  if (choice === undefined) return;
  const isPlain = isPlainReader(read);
  const begins = isPlain ? isStartWord(streamStartFrom(request, target.query)) : newerChoiceFor(read) !== undefined;
  if (begins) await choice.ask(chosenSince(read));
  else await choice.askUnlessCached(isPlain ? LONG_AGO : chosenSince(read));
}

function chosenSince({ target, access }: ReadRequest): number {
  return hasHadList(target.query) ? LONG_AGO : access.firstConnectedAt;
}

/** The message `subscriptions`, if the reader has sent the digest of another list. */
export function newerChoiceFor(read: ReadRequest): ServerMessage | undefined {
  const choice = choiceOf(read.access);
  const digest = read.target.query.get('subscriptions');
  return digest === null || digest === choice?.digest ? undefined : choice?.messageFor(chosenSince(read));
}

/**
 * The messages that end the subscriptions to those formerly chosen channels that the reader may no longer read; undefined if
 * there are none. A 403 would refuse the whole request, and browsers would log it.
 * @throws HalodError
 */
export async function removalsAmong(
  channels: readonly string[],
  access: Access,
  context: ReadingContext,
): Promise<ServerMessage[] | undefined> {
  await logIfUndecided(context.authorizer.ask(access, 'subscribe', channels), access, channels, context);
  const removals = channels.flatMap((channel) => context.core.permissions.removalOf(access, channel) ?? []);
  return removals.length > 0 ? removals : undefined;
}
