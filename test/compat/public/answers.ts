/** The lines of the list that a running node answers with: routes, streams, metrics and webhooks. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { createNode } from '../../../lib/index.js';
import { call, post, until } from '../../node/running.js';
import { bound, valueLines } from './list.js';

interface JsonSchema {
  readonly type?: string | readonly string[];
  readonly anyOf?: readonly JsonSchema[];
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
}

type Content = Readonly<Record<string, { readonly schema: JsonSchema }>>;

interface Operation {
  readonly parameters: readonly { readonly name: string; readonly in: string; readonly schema: JsonSchema }[];
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, { readonly content: Content }>>;
}

export async function answerLines(): Promise<string[]> {
  const webhooks: object[] = [];
  const app = createServer(async (request, response) => {
    webhooks.push((await json(request).catch(() => ({}))) as object);
    response.end();
  });
  await once(app.listen(0, '127.0.0.1'), 'listening');
  const eventsUrl = `http://127.0.0.1:${(app.address() as AddressInfo).port}`;
  const node = await createNode({ port: 0, eventsUrl, eventsSecret: 'a secret that is long enough' });
  try {
    const lines = [...(await routeLines(node.url)), ...(await streamLines(node.url)), ...(await metricLines(node.url))];
    await until(() => webhooks.length > 0, 'a webhook');
    // the events in it have the types of `NodeEvents`
    return [...lines, ...Object.keys(webhooks[0]!).map((field) => `webhook .${field}: exists`)];
  } finally {
    await node.close({ drain: false });
    app.close();
  }
}

function schemaLines(subject: string, schema: JsonSchema, verb: 'accepts' | 'may be'): string[] {
  const values = schema.enum ?? ('const' in schema ? [schema.const] : []);
  const types = [schema.type ?? []].flat().map((type) => ({ integer: 'number', array: 'list' })[type] ?? type);
  const claims = [...types, ...values.map((value) => JSON.stringify(value))].map((kind) => `${verb} ${kind}`);
  if (claims.length === 0 && schema.anyOf === undefined)
    claims.push(verb === 'accepts' ? 'accepts anything' : 'exists');
  return [
    ...claims.map((claim) => `${subject}: ${claim}`),
    ...(schema.required && verb === 'accepts' ? [bound(subject, 'needs', schema.required)] : []),
    ...(schema.anyOf ?? []).flatMap((variant) => schemaLines(subject, variant, verb)),
    ...(schema.items ? schemaLines(`${subject}[]`, schema.items, verb) : []),
    ...Object.entries(schema.properties ?? {}).flatMap(([key, field]) => schemaLines(`${subject}.${key}`, field, verb)),
  ];
}

function operationLines(subject: string, { parameters, requestBody, responses }: Operation): string[] {
  const lines = parameters
    .filter((parameter) => parameter.in === 'query')
    .flatMap(({ name, schema }) => schemaLines(`${subject} ?${name}`, schema, 'accepts'));
  for (const { schema } of Object.values(requestBody?.content ?? {}))
    lines.push(...schemaLines(`${subject} body`, schema, 'accepts'));
  for (const [status, { content }] of Object.entries(responses).filter(([status]) => status !== 'default')) {
    for (const [media, { schema }] of Object.entries(content)) {
      lines.push(`${subject}: answers ${status} ${media}`);
      if (media === 'application/json') lines.push(...schemaLines(`${subject} answer`, schema, 'may be'));
    }
  }
  return lines;
}

/** What the node says about its routes, and what they really answer. */
async function routeLines(url: string): Promise<string[]> {
  const lines: string[] = [];
  const { paths } = (await call({ url }, '/v1/openapi.json')).body;
  for (const [path, operations] of Object.entries<Record<string, Operation>>(paths ?? {}))
    for (const [method, operation] of Object.entries(operations))
      lines.push(...operationLines(`route ${method.toUpperCase()} ${path}`, operation));
  const message = { channel: 'room', data: 1, publisher: 'publisher', seq: 1 };
  for (const body of [message, { messages: [message, { channel: '', data: 1 }] }])
    lines.push(...valueLines('route POST /v1/publish answer', (await post({ url }, '/v1/publish', body)).body));
  const reads = ['history/{channel}', 'presence/{channel}', 'locate/{channel}', 'user', 'cluster'].map(
    (path) => `/v1/${path}`,
  );
  for (const path of [...reads, '/v1/poll?channel=room&after=start', '/livez', '/readyz']) {
    const { body } = await call({ url }, path.replace('{channel}', 'room'));
    lines.push(...valueLines(`route GET ${path.split('?')[0]} answer`, body));
  }
  return [...lines, ...valueLines('route error', (await call({ url }, '/v1/nothing')).body)];
}

/** The server-sent events of a stream, up to its first message. */
async function streamLines(url: string): Promise<string[]> {
  const signal = AbortSignal.timeout(20_000);
  const { body } = await fetch(`${url}/v1/subscribe?channel=room&after=start`, { signal });
  let text = '';
  for await (const piece of body!.pipeThrough(new TextDecoderStream())) {
    text += piece;
    if (/"data":.*\n\n/.test(text)) break;
  }
  return text.split('\n\n').flatMap((block) => {
    const [event = 'message', data] = ['event', 'data'].map(
      (name) => new RegExp(`^${name}: (.*)`, 'm').exec(block)?.[1],
    );
    return data === undefined ? [] : valueLines(`stream ${event} `, JSON.parse(data));
  });
}

async function metricLines(url: string): Promise<string[]> {
  const text: string = (await call({ url }, '/metrics')).body;
  const labels = [...text.matchAll(/^(halod_\w+)\{(.*)\}/gm)].flatMap(([, name, all]) =>
    Array.from(all!.matchAll(/(\w+)="/g), ([, label]) => `metric ${name}: has the label ${label}`),
  );
  return [
    ...labels,
    ...Array.from(text.matchAll(/^# TYPE (halod_\w+) (\w+)/gm), ([, name, type]) => `metric ${name}: is a ${type}`),
  ];
}
