/** Handles the calls below `/v1/groups`. */
import type { ServerResponse } from 'node:http';
import { HalodError } from '../../wire/errors.js';
import { batchJson } from '../groups/batch-json.js';
import type { GroupDesk } from '../groups/group-desk.js';
import { decoded, parseObject, readBody } from './request.js';

/** `rest`: what follows `/v1/groups/`; null for the list. Returns the JSON of the answer. @throws HalodError */
export async function callGroups(
  groups: GroupDesk,
  rest: string | null,
  response: ServerResponse,
): Promise<string | Uint8Array> {
  if (rest === null) return JSON.stringify({ groups: await groups.list() });
  const { method } = response.req;
  const [, encoded, action] = /^([^/]*)(?:\/(next|ack))?$/.exec(rest) ?? [];
  if (encoded === undefined || (method === 'POST') !== (action !== undefined))
    throw new HalodError(
      'not-found',
      'a group takes PUT, GET and DELETE at /v1/groups/NAME, and POST at its /next and /ack',
    );
  const name = decoded(encoded, 'group');
  if (method === 'DELETE') return groups.delete(name).then(() => JSON.stringify({ name }));
  if (method === 'GET' || method === 'HEAD') return JSON.stringify(await groups.info(name));
  const fields = parseObject((await readBody(response.req)) || '{}');
  if (method === 'PUT') return groups.put(name, fields).then(async () => JSON.stringify(await groups.info(name)));
  if (action === 'ack') return groups.ack(name, fields).then(() => '{}');
  const gone = new AbortController();
  if (response.destroyed) gone.abort();
  response.once('close', () => response.writableEnded || gone.abort());
  const { messages, ...others } = await groups.next(name, fields, gone.signal);
  return batchJson(messages, others);
}
