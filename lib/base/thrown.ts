/** The text of whatever was thrown. Some libraries throw plain objects, which may not even convert to a string. */
export function textOfThrown(thrown: unknown): string {
  if (typeof thrown !== 'object' || thrown === null) return String(thrown);
  const { message } = thrown as Partial<Error>;
  if (typeof message === 'string') return message;
  const hasOwnText = typeof thrown.toString === 'function' && thrown.toString !== Object.prototype.toString;
  return hasOwnText ? String(thrown) : 'an object was thrown';
}
