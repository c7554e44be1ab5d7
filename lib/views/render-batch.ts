/** About one display frame. A timer is used because `requestAnimationFrame` stops in a hidden tab. */
const BATCH_MS = 16;

/** The first timer renders all of these. React takes many separate renders in a row for an endless loop, and throws. */
const waiting = new Set<RenderBatch>();

/**
 * Turns the changes that arrive together into one render. A microtask would be too soon, because a browser passes on each frame of a
 * WebSocket in a task of its own, and React renders an external store at once.
 */
export class RenderBatch {
  readonly #render: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(render: () => void) {
    this.#render = render;
  }

  renderSoon(): void {
    waiting.add(this);
    // not one shared timer, because nothing would render again after an app's test has discarded it with fake timers
    this.#timer ??= setTimeout(() => {
      for (const batch of [...waiting]) batch.renderNow();
    }, BATCH_MS);
  }

  renderNow(): void {
    waiting.delete(this);
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#render();
  }
}
