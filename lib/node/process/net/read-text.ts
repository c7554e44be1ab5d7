/** Reads the body of a response with a limit, because the other server may send any amount. */

export async function readText(response: Response, charactersMax: number): Promise<string> {
  const text = await readStart(response, charactersMax);
  if (text.length > charactersMax) throw new Error('its answer is too long');
  return text;
}

/** Stops reading once the text is longer than `charactersMax`. */
export async function readStart({ body }: Response, charactersMax: number): Promise<string> {
  let text = '';
  if (body === null) return text;
  for await (const part of body.pipeThrough(new TextDecoderStream())) {
    text += part;
    if (text.length > charactersMax) break;
  }
  return text;
}
