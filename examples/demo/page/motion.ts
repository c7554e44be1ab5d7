/** When the page must not animate anything. */

const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');

export function isResting(): boolean {
  return document.hidden || reducedMotion.matches;
}
