/** Tells apart the errors that an app's callbacks throw: refusals, requests to retry, outages and bugs. */

type Thrown = Readonly<Record<string, unknown>> | null | undefined;

/**
 * A database's driver never refuses a user on purpose, so all of its errors count. Those of an ORM, such as "not found",
 * may be meant as refusals, so only the ones about connections do.
 */
const OUTAGE_CODES: readonly RegExp[] = [
  /^E(?:CONN(?:REFUSED|RESET|ABORTED)|(?:HOST|NET)(?:UNREACH|DOWN)|TIMEDOUT|PIPE|NOTFOUND|AI_AGAIN)$/,
  // fetch, and the key sets of jose
  /^(?:UND_ERR_(?:SOCKET|\w+_TIMEOUT)|ERR_JWKS_TIMEOUT)$/,
  // PostgreSQL: the connection, its resources, and a shutdown
  /^(?:08|53|57)[\dP]\d\d$/,
  // postgres.js, mysql2 and SQLite
  /^(?:CONNECT_TIMEOUT$|CONNECTION_(?:CLOSED|ENDED|DESTROYED)$|PROTOCOL_CONNECTION_LOST$|ER_(?!SIGNAL)|SQLITE_)/,
  // Prisma: the database server, and an exhausted pool
  /^P(?:1\d{3}|2024|2037)$/,
];
/** The errors of PostgreSQL that may be refusals: invalid data, such as a forged id, and those that a procedure raises. */
const REFUSING_SQLSTATES: readonly RegExp[] = [/^22/, /^P0/];
const OUTAGE_NAMES: readonly RegExp[] = [
  /^Mongo(?!ose)\w*Error$/,
  /^(?:MongooseServerSelection|PrismaClientInitialization|SequelizeConnection\w*|KnexTimeout)Error$/,
  // the clients of Redis
  /^(?:Reply|Simple|Upstash|MaxRetriesPerRequest|Client(?:Offline|Closed)|SocketClosedUnexpectedly|(?:Connection|Socket)Timeout)Error$/,
  // `AbortSignal.timeout`
  /^TimeoutError$/,
];
/** For errors without a code, or whose class a bundler has renamed. */
const OUTAGE_MESSAGES: readonly RegExp[] = [
  // pg; Knex puts the query first
  /(?:^| - )(?:Connection terminated|timeout exceeded when trying to connect|Query read timeout|Client has encountered a connection error)/,
  // Redis and its clients
  /^(?:LOADING|READONLY|MASTERDOWN|CLUSTERDOWN|TRYAGAIN|MISCONF) /,
  /^(?:Connection is closed\.|Command timed out|Stream isn't writeable|Socket closed unexpectedly|The client is offline)/,
  // Clerk and Neon keep only the message of a failed fetch, and Neon and jose report a status only as text
  /(?:^|: )fetch failed$|^Server error \(HTTP status (?:408|429|5)|^Expected 200 OK from the JSON Web Key Set/,
];
/** ORMs wrap the error of their driver, and login libraries wrap that again. */
const CAUSES_MAX = 5;

export const RETRY_ADVICE = 'if the failure is temporary, throw an error with `retry: true`';

export function asksForRetry(error: unknown): boolean {
  return (error as Thrown)?.retry === true;
}

/** Whether a service that the app needs has failed. The app's own `retry` decides, and otherwise an HTTP status does. */
export function isOutage(error: unknown): boolean {
  const { retry, response } = (error as Thrown) ?? {};
  if (typeof retry === 'boolean') return retry;
  const status = statusOf(error);
  if (status !== undefined) return isTemporary(status);
  // ky and got leave the status in the response
  return isTemporary(statusOf(response)) || isOfService(error);
}

/** 0 stands for no answer. A storm of reconnecting clients may well cause 429. */
function isTemporary(status: number | undefined): boolean {
  return status !== undefined && (status >= 500 || [0, 408, 429].includes(status));
}

function statusOf(errorOrResponse: unknown): number | undefined {
  const { status, statusCode } = (errorOrResponse as Thrown) ?? {};
  return [statusCode, status].find((each) => typeof each === 'number');
}

function isOfService(error: unknown, depth = 0): boolean {
  if (!error || depth > CAUSES_MAX) return false;
  const { name, message, code, errorCode, severity, routine, cause, original, errors } = error as NonNullable<Thrown>;
  const isOfPostgres = severity !== undefined && routine !== undefined;
  if (isOfPostgres) return !matches(REFUSING_SQLSTATES, code);
  if (matches(OUTAGE_CODES, code, errorCode) || matches(OUTAGE_MESSAGES, message)) return true;
  if (matches(OUTAGE_NAMES, name, error.constructor?.name)) return true;
  // Sequelize calls the cause `original`, and an `AggregateError` has one for each address
  return isOfService(cause ?? original ?? (Array.isArray(errors) && errors[0]), depth + 1);
}

function matches(patterns: readonly RegExp[], ...values: unknown[]): boolean {
  return values.some((value) => typeof value === 'string' && patterns.some((pattern) => pattern.test(value)));
}

/** Whether the error looks like a bug or an outage instead of a deliberate refusal. */
export function isAccident(error: unknown): boolean {
  return [TypeError, ReferenceError, SyntaxError].some((type) => error instanceof type) || isOfService(error);
}
