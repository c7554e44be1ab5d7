/** Tells apart the errors that an app's callbacks throw: refusals, requests to retry, outages and bugs. */

type Field = 'retry' | 'name' | 'message' | 'code' | 'errorCode' | 'status' | 'statusCode' | 'cause' | 'errors';
type Thrown = Readonly<Partial<Record<Field, unknown>>> | null | undefined;

const OUTAGE_CODES: readonly RegExp[] = [
  /^E(?:CONN(?:REFUSED|RESET|ABORTED)|(?:HOST|NET)(?:UNREACH|DOWN)|TIMEDOUT|PIPE|NOTFOUND|AI_AGAIN)$/,
  // fetch
  /^UND_ERR_(?:SOCKET|\w+_TIMEOUT)$/,
  // PostgreSQL's classes: connection exception, insufficient resources, and operator intervention such as a shutdown
  /^(?:08|53|57)[\dP]\d\d$/,
  // postgres.js, mysql2 and SQLite
  /^(?:CONNECT_TIMEOUT|CONNECTION_(?:CLOSED|ENDED|DESTROYED))$/,
  /^(?:PROTOCOL_CONNECTION_LOST|ER_SERVER_SHUTDOWN|ER_CON_COUNT_ERROR|SQLITE_BUSY)$/,
  // Prisma: not reachable, timeouts, connection closed, pool exhausted
  /^P(?:1001|1002|1008|1017|2024|2037)$/,
];
/** Errors of MongoDB, Prisma, Sequelize, Knex and the clients of Redis, and that of `AbortSignal.timeout`. */
const OUTAGE_NAME =
  /^(?:Mongo(?:ose)?(?:Network|ServerSelection|PoolCleared)|PrismaClientInitialization|SequelizeConnection|(?:Knex|Connection)?Timeout|MaxRetriesPerRequest|ClientOffline|SocketClosedUnexpectedly)\w*Error$/;
/** `pg` and `ioredis` report these with a plain `Error`. */
const OUTAGE_MESSAGE =
  /^(?:Connection terminated|timeout exceeded when trying to connect|Query read timeout|Client has encountered a connection error|Connection is closed\.|Command timed out)/;
/** Query builders wrap the error of their driver, and login libraries wrap that again. */
const CAUSES_MAX = 5;

export const RETRY_ADVICE = 'if the failure is temporary, throw an error with `retry: true`';

export function asksForRetry(error: unknown): boolean {
  return (error as Thrown)?.retry === true;
}

/** Whether a service that the app needs has failed. The app's own `retry` decides, and otherwise an HTTP status does. */
export function isOutage(error: unknown): boolean {
  const { retry, status, statusCode } = (error as Thrown) ?? {};
  if (typeof retry === 'boolean') return retry;
  const httpStatus = [statusCode, status].find((each) => typeof each === 'number');
  return httpStatus === undefined ? isConnectionError(error) : httpStatus >= 500;
}

function isConnectionError(error: unknown, depth = 0): boolean {
  if (!error || depth > CAUSES_MAX) return false;
  const { name, message, code, errorCode, cause, errors } = error as NonNullable<Thrown>;
  if (OUTAGE_CODES.some((codes) => matches(codes, code) || matches(codes, errorCode))) return true;
  if (matches(OUTAGE_MESSAGE, message) || [name, error.constructor?.name].some((each) => matches(OUTAGE_NAME, each)))
    return true;
  return [cause, Array.isArray(errors) && errors[0]].some((inner) => isConnectionError(inner, depth + 1));
}

function matches(pattern: RegExp, value: unknown): boolean {
  return typeof value === 'string' && pattern.test(value);
}

/** Whether the error looks like a bug or an outage instead of a deliberate refusal. */
export function isAccident(error: unknown): boolean {
  return [TypeError, ReferenceError, SyntaxError].some((type) => error instanceof type) || isConnectionError(error);
}
