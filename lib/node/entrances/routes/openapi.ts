/** `GET /v1/openapi.json`: the table of calls as OpenAPI 3.1. */
import { VERSION } from '../../../base/version.js';
import { CALL_TEXTS, INTRODUCTION } from './call-texts.js';
import { type BodySpec, CALLS, type CallName, type CallSpec, queryOf } from './calls.js';
import { NAMED_SCHEMAS, QUERY, type QueryName, type Schema } from './schemas.js';

export type OpenApiContent = Readonly<Record<string, { readonly schema: Schema }>>;

export interface OpenApiParameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly description?: string;
  readonly required?: boolean;
  readonly schema: Schema;
}

interface Operation {
  readonly operationId: CallName;
  readonly tags: readonly string[];
  readonly summary: string;
  readonly description: string;
  readonly parameters: readonly OpenApiParameter[];
  readonly requestBody?: { readonly required: true; readonly content: OpenApiContent };
  readonly responses: Readonly<Record<string, { readonly description: string; readonly content: OpenApiContent }>>;
}

export function openApiOf(url: string) {
  const paths: Record<string, Record<string, Operation>> = {};
  for (const name of Object.keys(CALL_TEXTS) as CallName[]) {
    const { path, method } = CALLS[name];
    paths[path] = { ...paths[path], [method.toLowerCase()]: operationOf(name) };
  }
  const bearer = { type: 'http', scheme: 'bearer', description: "The API key, a limited key, or a client's JWT" };
  return {
    openapi: '3.1.0',
    info: { title: 'halod', version: VERSION, description: INTRODUCTION.join('\n\n') },
    servers: [{ url }],
    security: [{}, { bearer: [] }],
    paths,
    components: { securitySchemes: { bearer }, schemas: NAMED_SCHEMAS },
  };
}

function contentOf(spec: BodySpec): OpenApiContent {
  if (!('media' in spec)) return { 'application/json': { schema: spec } };
  return Object.fromEntries((spec['media'] as string[]).map((media) => [media, { schema: { type: 'string' } }]));
}

function operationOf(operationId: CallName): Operation {
  const spec: CallSpec = CALLS[operationId];
  const { path, headers = {}, body, status, answer } = spec;
  const { tag, summary, paragraphs } = CALL_TEXTS[operationId];
  const inPath = Array.from(
    path.matchAll(/\{(\w+)\}/g),
    ([, name]): OpenApiParameter => ({ name: name!, in: 'path', required: true, schema: { type: 'string' } }),
  );
  const inQuery = path.startsWith('/v1/') ? queryOf(spec) : [];
  const inHeaders = Object.entries(headers).map(
    ([name, description]): OpenApiParameter => ({ name, in: 'header', description, schema: { type: 'string' } }),
  );
  const refusal = { 'application/json': { schema: { $ref: '#/components/schemas/Error' } } };
  return {
    operationId,
    tags: [tag],
    summary,
    description: paragraphs.join('\n\n'),
    parameters: [...inPath, ...inQuery.map((name) => queryParameterOf(name, spec)), ...inHeaders],
    ...(body === undefined ? {} : { requestBody: { required: true, content: contentOf(body) } }),
    responses: {
      [status ?? 200]: { description: 'The call succeeded', content: contentOf(answer) },
      default: { description: 'The call failed', content: refusal },
    },
  };
}

function queryParameterOf(name: QueryName, { path, query = [], hasOneChannel }: CallSpec): OpenApiParameter {
  const { description, ...schema }: Schema = QUERY[name];
  const parameter = { name, in: 'query', description: String(description), schema } as const;
  if (name === 'after' && query.includes('sort'))
    return { ...parameter, description: 'The `next` of the previous page, if the list is sorted by name' };
  if (name !== 'channel') return parameter;
  if (path.includes('{channel}')) return { ...parameter, description: 'The channel, if the path does not name it' };
  if (!hasOneChannel) return parameter;
  return { ...parameter, description: 'The channel', required: !query.includes('match'), schema: { type: 'string' } };
}
