/** What an HTTP answer other than 200 means. Only a node's own answer can be final: a proxy's may change at any time. */
import { CLOSE, CLOSED_ABNORMALLY, ERRORS, type ErrorBody, type ErrorCode, HalodError } from '../../base/errors.js';

/** These answers count even from a proxy: it may check tokens itself (401), and a body that is too large stays so (413). */
const PROXY_ERRORS: Record<number, ErrorCode> = { 401: 'unauthorized', 413: 'too-large' };

interface HttpRefusal {
  readonly error: ErrorBody;
  /** The close code for the connection, such as 4401 for 401. After a 5xx the client retries, as if the node were draining. */
  readonly closeCode: number;
  readonly isFromNode: boolean;
}

/** An error that is not from a node names `url` without its query, which may contain the token. */
export async function refusalOf(response: Response, url: string): Promise<HttpRefusal> {
  const { status } = response;
  const body = (await response.json().catch(() => null)) as { error?: ErrorBody } | null;
  const isFromNode = body?.error?.retry !== undefined && body.error.code in ERRORS;
  const usesStatus = isFromNode || status === 401;
  const codeBelow500 = usesStatus ? 4_000 + status : CLOSED_ABNORMALLY;
  const code = PROXY_ERRORS[status] ?? 'unavailable';
  const message = `HTTP status ${status}, not from a node, at ${url.split('?')[0]}`;
  const error = isFromNode ? body.error! : new HalodError(code, message).toBody();
  return { error, closeCode: status >= 500 ? CLOSE.draining : codeBelow500, isFromNode };
}
