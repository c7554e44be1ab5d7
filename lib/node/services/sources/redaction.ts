/** Turns what a source throws into one line for operators, without the password of its URL. */

import { textOfThrown } from '../../../base/thrown.js';
import type { SourceOptions } from '../../../config/source.js';
import { parseSourceUrl } from '../../../config/source-url.js';

const LENGTH_MAX = 400;
const CAUSES_MAX = 5;
/** Matches the password in any URL, including the URLs of an app's own source. */
const PASSWORD_IN_URL = /(\/\/[^\s/:@]*:)[^\s/]*@/g;
/** Redis quotes the arguments of a command that it does not know, including those of AUTH. */
const QUOTED_ARGUMENTS = /, with args beginning with:.*/;

export function describeFailure(error: unknown, source: SourceOptions): string {
  let text = messagesOf(error).join(': ').replace(PASSWORD_IN_URL, '$1***@').replace(QUOTED_ARGUMENTS, '');
  for (const password of secretsOf(source)) text = text.replace(asWord(password), '***');
  return text.replace(/\p{Cc}+/gu, ' ').slice(0, LENGTH_MAX) + ('read' in source ? '' : remedyForTls(text));
}

/** Advice to append to the text of a TLS error; '' for other errors. */
function remedyForTls(text: string): string {
  if (/self.signed certificate|unable to (verify the first|get local issuer) certificate/.test(text))
    return '; add sslrootcert=FILE with the authority of the server to the URL, or use sslmode=no-verify';
  return /does not match certificate/.test(text)
    ? '; use the name in the certificate, or sslmode=verify-ca with sslrootcert=FILE'
    : '';
}

/** Client libraries wrap the most useful error, such as ECONNREFUSED, in others. */
function messagesOf(error: unknown): string[] {
  const messages = new Set<string>();
  for (let cause = error, depth = 0; cause !== undefined && depth < CAUSES_MAX; depth++) {
    messages.add(textOfThrown(cause).replace(/\.$/, ''));
    cause = cause instanceof AggregateError ? cause.errors[0] : (cause as Error | null)?.cause;
  }
  return [...messages].filter((message) => message !== '');
}

/**
 * The passwords, both percent-encoded and decoded. A password that errors contain anyway, such as one that equals the
 * user's name, is left out, because asterisks in that place would give it away.
 */
function secretsOf(source: SourceOptions): string[] {
  const { url, ...others } = source as SourceOptions & { url?: string };
  try {
    const { user, password, addresses, path, parameters } = parseSourceUrl(url);
    const isSecret = ([name]: [string, string]): boolean => name.endsWith('password');
    const otherParameters = [...parameters].filter((pair) => !isSecret(pair));
    const notSecret = JSON.stringify([user, addresses, path, others, otherParameters]);
    return [password, ...[...parameters].filter(isSecret).map(([, value]) => value)]
      .filter((text) => text !== '' && !asWord(text).test(`password user ${notSecret}`))
      .flatMap((text) => [text, encodeURIComponent(text)]);
  } catch {
    // an app's own source may have any field
    return [];
  }
}

function asWord(text: string): RegExp {
  return new RegExp(`(?<![a-zA-Z\\d])${text.replace(/[^\w\s]/g, '\\$&')}(?![a-zA-Z\\d])`, 'g');
}
