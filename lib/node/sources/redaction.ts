/** Turns what a source throws into one line for operators, without the password of its URL. */
import { unescape as unescapeText } from 'node:querystring';

const LENGTH_MAX = 400;
const CAUSES_MAX = 5;
/** The password in any URL, also in that of an app's own source. */
const PASSWORD_IN_URL = /(\/\/[^\s/:@]*:)[^\s/]*@/g;

export function describeFailure(error: unknown, url: string): string {
  let text = messagesOf(error).join(': ').replace(PASSWORD_IN_URL, '$1***@');
  for (const password of passwordsIn(url)) text = text.replaceAll(password, '***');
  return text.replace(/\p{Cc}+/gu, ' ').slice(0, LENGTH_MAX);
}

/** Clients wrap the most useful error, such as ECONNREFUSED, in others. */
function messagesOf(error: unknown): string[] {
  const messages = new Set<string>();
  for (let cause = error, depth = 0; cause !== undefined && depth < CAUSES_MAX; depth++) {
    messages.add((cause instanceof Error ? cause.message : String(cause)).replace(/\.$/, ''));
    cause = cause instanceof AggregateError ? cause.errors[0] : (cause as Error | null)?.cause;
  }
  return [...messages].filter((message) => message !== '');
}

/** Returns them both percent-encoded and decoded. PostgreSQL also takes passwords in the query. */
function passwordsIn(url: string): string[] {
  if (!URL.canParse(url)) return [];
  const { password, searchParams } = new URL(url);
  const inQuery = [...searchParams].filter(([name]) => name.endsWith('password')).map(([, value]) => value);
  return [password, unescapeText(password), ...inQuery].filter((text) => text !== '');
}
