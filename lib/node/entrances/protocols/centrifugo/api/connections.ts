/**
 * The methods `disconnect` and `unsubscribe`. For all connections of a user, they apply to clients of every protocol.
 * Client ids and custom close codes exist only for Centrifugo's clients, which get them in a notice sent to all nodes.
 */
import { CLOSE, HalodError } from '../../../../../base/errors.js';
import { checkChannel, checkUser, isLongerThan } from '../../../../../wire/names.js';
import { NOTICE_BYTES_MAX } from '../../../../../wire/peer/surveys.js';
import { type CoreAccess, survey } from '../../../../process/core-queries.js';
import { DISCONNECT, type EndReason } from '../errors.js';
import type { ConnectionNotice } from './connection-requests.js';
import type { Params } from './params.js';
import type { Caller } from './publishing.js';

/** For this code Centrifugo just drops the connection. halod sends a code below 3000, which clients treat the same way. */
const CONNECTION_CLOSED = 3000;
/** What fits into the close frame of a WebSocket. */
const REASON_BYTES_MAX = 123;

export async function disconnect(params: Params, { context, socket }: Caller): Promise<string> {
  const user = userOf(params);
  const client = params.text('client');
  const whitelist = params.texts('whitelist');
  // gocent writes this name with a capital letter
  const close = closeOf(params.object('disconnect') ?? params.object('Disconnect'));
  const isForAll = client === '' && whitelist.length === 0;
  const act = async (): Promise<void> => {
    // the revoker closes Centrifugo's clients with `forced`, so that case needs no notice
    if (!isForAll || close !== DISCONNECT.forced) await notify(context, user, { client, whitelist, close });
    if (isForAll && forbidsReconnect(close.code)) await context.revoker.disconnect(user);
  };
  await context.adminLog.track('disconnect', { user, ...(client && { client }) }, socket, act());
  return '{}';
}

/** Without `channel`, it applies to all channels; without `client`, to all connections of the user. */
export async function unsubscribe(params: Params, { context, socket }: Caller): Promise<string> {
  const user = userOf(params);
  const client = params.text('client');
  const channel = params.text('channel');
  if (channel !== '') checkChannel(channel);
  const act: Promise<unknown> =
    client === ''
      ? survey(context, { type: 'unsubscribe-user', user, channel })
      : notify(context, user, { client, whitelist: [], unsubscribe: channel });
  await context.adminLog.track(
    'unsubscribe',
    { user, ...(channel && { channel }), ...(client && { client }) },
    socket,
    act,
  );
  return '{}';
}

function userOf(params: Params): string {
  params.refuseIfSet('session', 'label_filter', 'all_users');
  const user = params.text('user');
  if (user === '') throw new HalodError('bad-request', 'user is missing');
  return checkUser(user);
}

function closeOf(params: Params | undefined): EndReason {
  if (params === undefined) return DISCONNECT.forced;
  const [code, reason] = [params.integer('code') || DISCONNECT.forced.code, params.text('reason')];
  if (code < 3000 || code > 4999) throw new HalodError('bad-request', 'code must be from 3000 to 4999');
  if (isLongerThan(reason, REASON_BYTES_MAX))
    throw new HalodError('bad-request', `reason must not be longer than ${REASON_BYTES_MAX} bytes`);
  return { code: code === CONNECTION_CLOSED ? CLOSE.goingAway : code, reason };
}

/** Centrifugo's clients connect again after the codes 3000 to 3499 and 4000 to 4499. */
function forbidsReconnect(code: number): boolean {
  return code % 1000 >= 500;
}

async function notify(context: CoreAccess, user: string, content: ConnectionNotice): Promise<void> {
  const notice = JSON.stringify(content);
  if (isLongerThan(notice, NOTICE_BYTES_MAX)) throw new HalodError('too-large', 'the client ids are too long');
  await survey(context, { type: 'notify-transports', user, notice });
}
