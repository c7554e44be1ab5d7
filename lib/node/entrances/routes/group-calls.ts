/** Handles the calls below `/v1/groups`. */
import type { ServerResponse } from 'node:http';
import { HalodError } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { maySubscribe } from '../../../core/delivery/grants.js';
import { FIRST_TRY_HEADER } from '../../../wire/client/groups.js';
import type { Access } from '../../access/auth/authenticator.js';
import { lacksRight } from '../../access/auth/callers.js';
import type { ClientMistakes } from '../../access/logs/client-mistakes.js';
import { type CoreAccess, query } from '../../process/core-queries.js';
import { decoded } from '../../process/net/target.js';
import { retryCursorFrom, settingsFrom } from '../../services/groups/fields.js';
import type { GroupService } from '../../services/groups/group-service.js';
import { workJsonOf } from '../../services/groups/work-messages.js';
import { parseObject, readBody, refuseBody } from '../http/request.js';

export interface GroupCallContext extends CoreAccess {
  readonly groups: GroupService;
  readonly mistakes: ClientMistakes;
}

/** `rest`: what follows `/v1/groups/`; null for the list. Returns the JSON of the answer. @throws HalodError */
export async function callGroups(
  context: GroupCallContext,
  access: Access,
  rest: string | null,
  response: ServerResponse,
): Promise<string | Uint8Array> {
  const { groups, mistakes } = context;
  if (rest === null) return JSON.stringify({ groups: await groups.list() });
  const { method } = response.req;
  const [, encoded, action] = /^([^/]*)(?:\/(next|renew|ack|retry))?$/.exec(rest) ?? [];
  const fitsMethod = method === 'POST' ? action !== undefined : action === undefined;
  if (encoded === undefined || !fitsMethod)
    throw new HalodError(
      'not-found',
      'a group takes PUT, GET and DELETE at /v1/groups/NAME, and POST at its /next, /renew, /ack and /retry',
    );
  const name = decoded(encoded, 'group');
  const isRead = method === 'GET' || method === 'HEAD';
  // only a limited key has `rights`; the API key may do everything
  const { rights } = access;
  const isAllowed = rights === undefined || rights.group.includes(name) || (isRead && rights.inspect.length > 0);
  if (!isAllowed) throw lacksRight(`the right group:${name.slice(0, LIMITS.groupNameBytesMax)}`);
  if (method === 'DELETE') {
    await refuseBody(response.req, 'it deletes the whole group, with all its jobs');
    await groups.delete(name);
    return JSON.stringify({ name });
  }
  if (isRead) return JSON.stringify(await groups.info(name));
  const fields = parseObject((await readBody(response.req)) || '{}');
  if (method === 'PUT') {
    if (rights !== undefined) await checkMayCreate(groups, access, name, fields);
    const { names, isLiteral } = settingsFrom(fields).choice;
    if (isLiteral) for (const channel of names) mistakes.noteChannel(channel);
    return JSON.stringify(
      await groups.put(name, fields, { withLag: response.req.headers['prefer'] !== 'return=minimal' }),
    );
  }
  if (action === 'retry') {
    const cursor = retryCursorFrom(fields);
    return JSON.stringify(
      await query(context, (core, answer, now) => core.retryDeadLetters(name, cursor, answer, now)),
    );
  }
  if (action === 'renew') return JSON.stringify(await groups.renew(name, fields));
  if (action === 'ack') return groups.ack(name, fields).then(() => '{}');
  const disconnected = new AbortController();
  if (response.destroyed) disconnected.abort();
  response.once('close', () => {
    if (!response.writableEnded) disconnected.abort();
  });
  const isFirst = response.req.headers[FIRST_TRY_HEADER] !== undefined;
  return workJsonOf(await groups.next(name, fields, isFirst, disconnected.signal));
}

/**
 * The caller that creates a group chooses what its workers read. So a limited key must either be allowed to read those channels,
 * or repeat those of the existing group, as every worker does when it starts.
 */
async function checkMayCreate(groups: GroupService, { grants }: Access, name: string, fields: object): Promise<void> {
  const { names, isLiteral } = settingsFrom(fields).choice;
  const unreadable = names.find((channel) => !maySubscribe(grants, '', channel));
  if (unreadable === undefined) return;
  const existing: Partial<{ match: string; channels: readonly string[] }> = await groups
    .info(name)
    .catch((error: HalodError) => (error.code === 'not-found' ? {} : Promise.reject(error)));
  const existingNames: readonly unknown[] = (isLiteral ? existing.channels : [existing.match]) ?? [];
  if (existingNames.length === names.length && names.every((channel) => existingNames.includes(channel))) return;
  const right = `read:${unreadable.slice(0, LIMITS.channelBytesMax)}`;
  throw lacksRight(`the right ${right}, unless the group was already created with these channels`);
}
