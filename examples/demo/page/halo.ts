/**
 * The halo: every slot of the table is a small light in the colour of its owner. When a slot changes its owner, it fades into
 * the new colour; when a channel gets a message, its slot flashes. The halo is drawn on a canvas, because a thousand elements
 * would not move smoothly, and only while something changes.
 */
import { isResting } from './motion.js';
import { nodeColour } from './palette.js';

interface Rgb {
  readonly r: number;
  readonly g: number;
  readonly b: number;
}

/** Inner radius of the ring, relative to the outer one. */
const INNER = 0.66;
const FADE_MS = 900;
/** A change of many slots sweeps around the ring in this time. */
const SWEEP_MS = 700;
const FLASH_MS = 700;
/** Skips every other frame, because each is expensive without a GPU, and small lights look smooth with 30 a second. */
const PAUSE_MS_MIN = 17;
/** The pause after a frame, as a multiple of the time it took, so that a slow computer still has time for messages. */
const PAUSE_PER_FRAME = 2;

export class Halo {
  readonly #canvas: HTMLCanvasElement;
  /** All lights without their flashes. Most frames only copy them, and add the flashes. */
  readonly #still = document.createElement('canvas');
  #isStillOutdated = true;
  #isFramePlanned = false;
  /** By slot: node number of the owner, and of the previous owner; 0 for none. */
  #owners: number[] = [];
  #previousOwners: number[] = [];
  /** When each fade and each flash that is under way began, by slot. */
  readonly #changedAt = new Map<number, number>();
  readonly #flashedAt = new Map<number, number>();
  #colours = new Map<number, Rgb>();

  constructor(canvas: HTMLCanvasElement) {
    this.#canvas = canvas;
    new ResizeObserver(() => this.#redrawAll()).observe(canvas);
  }

  /** `owners[slot]` is the number of the owning node; 0 if there is none. */
  show(owners: readonly number[]): void {
    const [now, fades] = [performance.now(), !isResting()];
    for (const [slot, owner] of owners.entries()) {
      if (owner === this.#owners[slot]) continue;
      this.#previousOwners[slot] = this.#owners[slot] ?? 0;
      this.#owners[slot] = owner;
      if (fades) this.#changedAt.set(slot, now + SWEEP_MS * (slot / owners.length));
      this.#redrawAll();
    }
  }

  flash(slot: number): void {
    if (isResting() || this.#owners[slot] === undefined) return;
    this.#flashedAt.set(slot, performance.now());
    this.#planFrame();
  }

  /** Call this after a change of theme. */
  forgetColours(): void {
    this.#colours = new Map();
    this.#redrawAll();
  }

  #redrawAll(): void {
    this.#isStillOutdated = true;
    this.#planFrame();
  }

  #planFrame(): void {
    if (this.#isFramePlanned) return;
    this.#isFramePlanned = true;
    requestAnimationFrame((now) => {
      this.#draw(now);
      const next = (): void => {
        this.#isFramePlanned = false;
        if (this.#isStillOutdated || this.#changedAt.size + this.#flashedAt.size > 0) this.#planFrame();
      };
      // the first timer fires after the browser has painted the frame, so the measured time includes painting
      setTimeout(() => setTimeout(next, Math.max(PAUSE_MS_MIN, PAUSE_PER_FRAME * (performance.now() - now))));
    });
  }

  #draw(now: number): void {
    const isFading = this.#changedAt.size > 0;
    for (const [slot, at] of this.#changedAt) if (now - at >= FADE_MS) this.#changedAt.delete(slot);
    for (const [slot, at] of this.#flashedAt) if (now - at >= FLASH_MS) this.#flashedAt.delete(slot);
    if (this.#isStillOutdated || isFading) {
      this.#isStillOutdated = false;
      // finer than 2 pixels per CSS pixel would only take longer to draw
      const size = Math.max(1, Math.round(this.#canvas.clientWidth * Math.min(devicePixelRatio, 2)));
      for (const canvas of [this.#canvas, this.#still]) if (canvas.width !== size) canvas.width = canvas.height = size;
      this.#drawLights(cleared(this.#still), this.#owners.keys(), now, false);
    }
    const context = cleared(this.#canvas);
    context.drawImage(this.#still, 0, 0);
    this.#drawLights(context, this.#flashedAt.keys(), now, true);
  }

  #drawLights(context: CanvasRenderingContext2D, slots: Iterable<number>, now: number, flashes: boolean): void {
    const size = context.canvas.width;
    // leaves a margin for growing lights
    const outer = size * 0.485;
    const ringWidth = outer * (1 - INNER);
    const middleRadius = outer * ((1 + INNER) / 2);
    // as many rows as make the lights equally far apart along the ring and across it
    const rows = Math.max(1, Math.round(Math.sqrt((this.#owners.length * ringWidth) / (2 * Math.PI * middleRadius))));
    const columns = Math.ceil(this.#owners.length / rows);
    const step = ringWidth / rows;
    for (const slot of slots) {
      const column = Math.floor(slot / rows);
      const row = slot % rows;
      const radius = outer * INNER + (row + 0.5) * step;
      // Every other row is shifted by half a step, so that the lights do not form spokes.
      const angle = ((column + (row % 2) / 2) / columns) * 2 * Math.PI;
      const fade = clamp((now - (this.#changedAt.get(slot) ?? -FADE_MS)) / FADE_MS);
      const flash = flashes ? 1 - clamp((now - this.#flashedAt.get(slot)!) / FLASH_MS) : 0;
      // a light is larger while it fades or flashes
      const growth = Math.sin(fade * Math.PI) * 0.7 + flash * 1.6;
      const lightRadius = step * (0.27 + 0.08 * (row / rows)) * (1 + growth);
      context.globalAlpha = this.#owners[slot] === 0 ? 0.5 : 0.82 + 0.18 * Math.min(1, growth);
      context.fillStyle = this.#mix(this.#previousOwners[slot]!, this.#owners[slot]!, fade, flash);
      context.beginPath();
      context.arc(
        size / 2 + Math.cos(angle) * radius,
        size / 2 + Math.sin(angle) * radius,
        lightRadius,
        0,
        2 * Math.PI,
      );
      context.fill();
    }
    context.globalAlpha = 1;
  }

  #mix(from: number, to: number, fade: number, flash: number): string {
    const a = this.#rgb(from);
    const b = this.#rgb(to);
    const component = (x: number, y: number): number => {
      const mixed = x + (y - x) * fade;
      return Math.round(mixed + (255 - mixed) * flash * 0.6);
    };
    return `rgb(${component(a.r, b.r)} ${component(a.g, b.g)} ${component(a.b, b.b)})`;
  }

  #rgb(node: number): Rgb {
    let rgb = this.#colours.get(node);
    if (!rgb) {
      const hex = Number.parseInt(nodeColour(node).slice(1), 16);
      rgb = { r: hex >> 16, g: (hex >> 8) & 255, b: hex & 255 };
      this.#colours.set(node, rgb);
    }
    return rgb;
  }
}

function cleared(canvas: HTMLCanvasElement): CanvasRenderingContext2D {
  const context = canvas.getContext('2d')!;
  context.clearRect(0, 0, canvas.width, canvas.height);
  return context;
}

function clamp(x: number): number {
  return Math.min(1, Math.max(0, x));
}
