/** `GET /v1/openapi.json`: the table of calls as OpenAPI 3.1. */
import { VERSION } from '../version.js';
import { type BodySpec, CALLS, type CallSpec, COMMON_QUERY, FAILURE, QUERY, type Schema } from './calls.js';

export function openApiOf(url: string): Schema {
  const paths: Record<string, Record<string, unknown>> = {};
  for (const [name, spec] of Object.entries<CallSpec>(CALLS)) {
    paths[spec.path] = { ...paths[spec.path], [spec.method.toLowerCase()]: operationOf(name, spec) };
  }
  return {
    openapi: '3.1.0',
    info: { title: 'halod', version: VERSION, description: 'Real-time messages that are kept when a server dies' },
    servers: [{ url }],
    security: [{}, { bearer: [] }],
    paths,
    components: {
      securitySchemes: { bearer: { type: 'http', scheme: 'bearer', description: 'the API key of an app, or a JWT' } },
      schemas: { Error: FAILURE },
    },
  };
}

function contentOf(spec: BodySpec): unknown {
  if (!('media' in spec)) return { 'application/json': { schema: spec } };
  return Object.fromEntries((spec['media'] as string[]).map((media) => [media, { schema: { type: 'string' } }]));
}

function operationOf(operationId: string, spec: CallSpec): unknown {
  const { path, summary, query = [], hasOneChannel, body, status, answer } = spec;
  const inPath = Array.from(path.matchAll(/\{(\w+)\}/g), ([, name]) => ({
    name,
    in: 'path',
    required: true,
    schema: { type: 'string' },
  }));
  const names = path.startsWith('/v1/') ? [...query, ...COMMON_QUERY] : [];
  const inQuery = names.map((name) =>
    name === 'channel' && hasOneChannel
      ? { name, in: 'query', required: !query.includes('match'), schema: { type: 'string' } }
      : { name, in: 'query', schema: QUERY[name] },
  );
  const refusal = { 'application/json': { schema: { $ref: '#/components/schemas/Error' } } };
  return {
    operationId,
    summary,
    parameters: [...inPath, ...inQuery],
    ...(body === undefined ? {} : { requestBody: { required: true, content: contentOf(body) } }),
    responses: {
      [status ?? 200]: { description: summary, content: contentOf(answer) },
      default: { description: 'the call was refused', content: refusal },
    },
  };
}
