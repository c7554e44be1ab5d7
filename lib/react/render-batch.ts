/** About one display frame. A timer is used because `requestAnimationFrame` stops in a hidden tab. */
const BATCH_MS = 16;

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
    this.#timer ??= setTimeout(() => this.renderNow(), BATCH_MS);
  }

  renderNow(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#render();
  }
}
