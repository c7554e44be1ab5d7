/** Runs a channel's schema on the data of a client. */
import { HalodError } from '../../../base/errors.js';
import type { StandardSchema } from '../../../config/options.js';

type Result = Awaited<ReturnType<StandardSchema['~standard']['validate']>>;

interface MaybeZod extends StandardSchema {
  readonly '~standard': StandardSchema['~standard'] & { readonly vendor?: unknown };
  safeParseAsync?(data: unknown): Promise<{ readonly data?: unknown; readonly error?: Result }>;
}

const DATE_AS_JSON = /^\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}Z$/;
const EXPECTS_DATE = /(?:expected|must be a) date\b/i;

/** Resolves with the schema's output, or with undefined if it only gives a verdict. @throws HalodError that names the first issue */
export async function validate(schema: StandardSchema, data: unknown, warn: (text: string) => void): Promise<unknown> {
  const result = await resultOf(schema, data);
  const { issues, value } = result;
  // a schema that is written by hand may answer in another form, such as `false` or `{ success: false }`
  if (!issues && typeof result === 'object') {
    // an output of undefined cannot be stored, and the unchecked input must not take its place
    if (value !== undefined || Object.keys(result).every((name) => name === 'issues')) return value;
  }
  const { message = 'the data does not fit the schema', path = [] } = issues?.[0] ?? {};
  const keys = Array.from(path, (part) => String(typeof part === 'object' ? part.key : part));
  const refused = keys.reduce((parent, key) => (parent as Record<string, unknown> | undefined)?.[key], data);
  if (typeof refused === 'string' && DATE_AS_JSON.test(refused) && EXPECTS_DATE.test(message))
    warn("a schema expects a Date, but a client's Date arrives as a string; convert it, as z.coerce.date() does");
  const place = keys.join('.');
  throw new HalodError('refused', place === '' ? message : `${place}: ${message}`);
}

/** zod's `validate` starts an async check twice and abandons the first promise, whose rejection would end the process. */
export async function resultOf(schema: MaybeZod, data: unknown): Promise<Result> {
  if (schema['~standard'].vendor !== 'zod' || !schema.safeParseAsync) return schema['~standard'].validate(data);
  const { data: value, error } = await schema.safeParseAsync(data);
  return error === undefined ? { value } : { issues: error.issues };
}
