/** Colours of nodes by number, defined in the style sheet as `--node-0` to `--node-8`, and colours of people by name. */

const NODE_COLOURS = 8;

/** Value of the attribute `data-node`, which selects a node's colour; 0 stands for no node. */
export function colourIndex(nodeNumber: number): string {
  return nodeNumber === 0 ? '0' : String(((nodeNumber - 1) % NODE_COLOURS) + 1);
}

/** The colour itself, for the canvas. */
export function nodeColour(nodeNumber: number): string {
  return getComputedStyle(document.documentElement)
    .getPropertyValue(`--node-${colourIndex(nodeNumber)}`)
    .trim();
}

/** Degrees on the colour wheel: a hash of the name (FNV-1a), so that it has the same colour on every page. */
export function personHue(name: string): number {
  let hash = 0x811c9dc5;
  for (const char of name) hash = Math.imul(hash ^ char.codePointAt(0)!, 0x01000193) >>> 0;
  return hash % 360;
}

export function initials(name: string): string {
  const letters = name.replace(/[^\p{L}\p{N}]/gu, '');
  return [...(letters || name)].slice(0, 2).join('');
}
