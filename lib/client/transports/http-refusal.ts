/** What an HTTP answer other than 200 means. Only a node's own answer can be final: a proxy's may change at any time. */
import { CLOSE, CLOSED_ABNORMALLY, ERRORS, type ErrorBody, HalodError } from '../../base/errors.js';

export interface HttpRefusal {
  readonly error: ErrorBody;
  /** The close code for the connection, such as 4401 for 401. After a 5xx the client retries, as if the node were draining. */
  readonly closeCode: number;
  readonly isFromNode: boolean;
}

export async function refusalOf(response: Response): Promise<HttpRefusal> {
  const { status } = response;
  const body = (await response.json().catch(() => null)) as { error?: ErrorBody } | null;
  const isFromNode = body?.error?.retry !== undefined && body.error.code in ERRORS;
  // a proxy's 401 and 413 count too: it may check tokens itself, and will not accept the same body later
  const code = status === 401 ? 'unauthorized' : status === 413 ? 'too-large' : 'unavailable';
  return {
    error: isFromNode ? body.error! : new HalodError(code, `HTTP status ${status}, not from a node`).toBody(),
    closeCode: status >= 500 ? CLOSE.draining : isFromNode || status === 401 ? 4_000 + status : CLOSED_ABNORMALLY,
    isFromNode,
  };
}
