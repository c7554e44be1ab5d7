/**
 * The only place where clients look at the wording of a node's errors. They do so where there is no field to read, as in
 * the reason of a closed connection. test/compat/error-texts.medium.test.ts checks that nodes keep these texts.
 */

/** Whether the reason of a close with 4401 is that the token has expired, or that a proxy has refused it. */
export function isStaleToken(reason: string): boolean {
  return /expired|not from a node/.test(reason);
}

/** Whether the reason of a close with 4503 is that the node is starting or cut off. An overloaded app causes 4503 too. */
export function lacksCluster(reason: string): boolean {
  return /(joined|nodes of) its cluster/.test(reason);
}

/** Whether the caller has sent no API key to a node that has one. */
export function isApiKeyMissing({ code, message }: { readonly code: string; readonly message: string }): boolean {
  return code === 'unauthorized' && /API key(?: or a token is missing)?$/.test(message);
}
