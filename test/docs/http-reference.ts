/** The committed OpenAPI document, and the page of the manual that is made from it and from the routes' permissions. */
import { CALL_TEXTS } from '../../lib/node/entrances/routes/call-texts.js';
import { CALLS, type CallName, type CallSpec, COMMON_QUERY } from '../../lib/node/entrances/routes/calls.js';
import { type OpenApiContent, type OpenApiParameter, openApiOf } from '../../lib/node/entrances/routes/openapi.js';
import { type HttpRoute, ROUTES } from '../../lib/node/entrances/routes/routes.js';

/** The parts of JSON Schema that the document uses. */
interface Shape {
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly const?: string;
  readonly enum?: readonly string[];
  readonly anyOf?: readonly Shape[];
  readonly items?: Shape;
  readonly properties?: Readonly<Record<string, Shape>>;
  readonly required?: readonly string[];
}

const DOCUMENT = openApiOf('http://localhost:7400');
const NAMED = Object.entries<Shape>(DOCUMENT.components.schemas);

/** The text of each file, by its path from the root. */
export function httpReferenceFiles(): Map<string, string> {
  return new Map([
    ['docs/openapi.json', `${JSON.stringify(DOCUMENT, null, '\t')}\n`],
    ['docs/reference/http.md', `${page().filter(Boolean).join('\n\n')}\n`],
  ]);
}

function page(): string[] {
  const names = Object.keys(CALL_TEXTS) as CallName[];
  const tags = [...new Set(names.map((name) => CALL_TEXTS[name].tag))];
  return [
    '# HTTP API reference',
    '<!-- `npm run docs` writes this page from lib/node/entrances/routes/calls.ts and call-texts.ts. -->',
    'This page describes every HTTP call. It is made from the OpenAPI document, which is `docs/openapi.json` in the repository and `/v1/openapi.json` on every node. You can import that into an API client or a code generator. For examples, read [the HTTP guide](../http.md). Other pages list [the error codes](../errors.md), and [the events of streams and WebSockets](../protocol.md).',
    `Jump to ${tags.map(linkTo).join(', ')}.`,
    '## Conventions',
    DOCUMENT.info.description,
    'In the tables, `?` marks what is optional. Every call below `/v1/` accepts these parameters:',
    parameterTable(DOCUMENT.paths['/v1/publish']!['post']!.parameters.filter(isCommon)),
    ...tags.flatMap((tag) => [`## ${tag}`, ...names.filter((name) => CALL_TEXTS[name].tag === tag).flatMap(section)]),
    '## Objects',
    ...NAMED.flatMap(([name, shape]) => [`### ${name}`, table('Field', fieldRows(shape))]),
  ];
}

function section(name: CallName): string[] {
  const spec: CallSpec = CALLS[name];
  const { method, path, status = 200, operator } = spec;
  const { summary, description, parameters, requestBody, responses } = DOCUMENT.paths[path]![method.toLowerCase()]!;
  return [
    `### ${summary}`,
    `\`\`\`http\n${method} ${path}\n\`\`\``,
    description,
    `**Access:** ${callersOf(name)}.${operator ? ' If the node has an admin port, only that port serves this call.' : ''}`,
    parameterTable(parameters.filter((parameter) => parameter.in === 'query' && !isCommon(parameter))),
    parameterTable(
      parameters.filter((parameter) => parameter.in === 'header'),
      'Header',
    ),
    ...(requestBody ? body('Request body', requestBody.content) : []),
    ...body(`Response ${status}`, responses[status]!.content),
  ];
}

function callersOf(name: CallName): string {
  // the route `socket` only answers requests that lack the upgrade
  const { allow }: HttpRoute = ROUTES[name === 'socket' ? 'socketPacket' : name];
  if (allow === 'anyone') return 'anyone';
  if (allow === 'socket-rights') return 'a client that [may open the socket](../sockets.md)';
  const or = new Intl.ListFormat('en', { type: 'disjunction' });
  const rights = allow.filter((caller) => caller !== 'client' && caller !== 'token').map((right) => `\`${right}\``);
  return or.format([
    ...(allow.includes('client') ? ['a client'] : []),
    ...(allow.includes('token') ? ['a client with a token'] : []),
    'the API key',
    ...(rights.length > 0 ? [`a limited key with the right ${or.format(rights)}`] : []),
  ]);
}

function body(title: string, content: OpenApiContent): string[] {
  const shape: Shape | undefined = content['application/json']?.schema;
  const media = Object.keys(content).map((type) => `\`${type}\``);
  if (shape === undefined) return [`**${title}:** ${media.join(' or ') || 'no body'}`];
  return (shape.anyOf ?? [shape]).map((variant, index) => {
    const label = index === 0 ? `**${title}:**` : 'Or:';
    if (nameOf(variant)) return `${label} ${typeOf(variant)}`;
    const fields = table('Field', fieldRows(variant));
    return fields === '' ? `${label} \`{}\`` : `${label}\n\n${fields}`;
  });
}

function isCommon({ name }: OpenApiParameter): boolean {
  return COMMON_QUERY.some((common) => common === name);
}

function parameterTable(parameters: readonly OpenApiParameter[], heading = 'Query parameter'): string {
  return table(
    heading,
    parameters.map(({ name, required = false, schema, description = '' }) =>
      row(name, required, { ...schema, description }),
    ),
  );
}

/** The fields of nested objects follow their parent, unless the object has a section of its own. */
function fieldRows({ properties = {}, required = [] }: Shape, prefix = ''): string[] {
  return Object.entries(properties).flatMap(([name, field]) => {
    const inner = field.items ?? field.anyOf?.[0] ?? field;
    const nested = nameOf(inner) ? [] : fieldRows(inner, `${prefix}${name}${field.items ? '[]' : ''}.`);
    return [row(prefix + name, required.includes(name), field), ...nested];
  });
}

function row(name: string, isRequired: boolean, shape: Shape): string {
  return `| \`${name}${isRequired ? '' : '?'}\` | ${typeOf(shape)} | ${shape.description ?? ''} |`;
}

function table(subject: string, rows: readonly string[]): string {
  return rows.length === 0 ? '' : [`| ${subject} | Type | Notes |`, '|---|---|---|', ...rows].join('\n');
}

function typeOf(shape: Shape): string {
  const name = nameOf(shape);
  if (name) return linkTo(name);
  if (shape.anyOf) return shape.anyOf.map(typeOf).join(' or ');
  if (shape.items) return `array of ${typeOf(shape.items)}`;
  const words = shape.const === undefined ? shape.enum : [shape.const];
  return (words?.map((word) => `\`"${word}"\``) ?? [shape.type ?? 'any'].flat()).join(' or ');
}

function nameOf({ properties }: Shape): string | undefined {
  return NAMED.find(([, named]) => named.properties === properties)?.[0];
}

function linkTo(heading: string): string {
  return `[${heading}](#${heading.toLowerCase().replaceAll(' ', '-')})`;
}
