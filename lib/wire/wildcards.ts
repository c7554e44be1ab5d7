/** Patterns for channel names in tokens and in the option `channels`: `*` matches any characters. */

export function matches(pattern: string, channel: string): boolean {
  return matchesParts(pattern.split('*'), channel);
}

/** `parts`: the texts around the stars. Never backtracks, because it is enough if each star matches as few characters as possible. */
export function matchesParts(parts: readonly string[], channel: string): boolean {
  const first = parts[0]!;
  if (parts.length === 1) return first === channel;
  const last = parts[parts.length - 1]!;
  if (!channel.startsWith(first) || channel.length < first.length + last.length || !channel.endsWith(last))
    return false;
  let from = first.length;
  const end = channel.length - last.length;
  for (const part of parts.slice(1, -1)) {
    const found = channel.indexOf(part, from);
    if (found < 0 || found + part.length > end) return false;
    from = found + part.length;
  }
  return true;
}
