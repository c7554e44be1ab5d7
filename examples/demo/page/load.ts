/** The slider that sets the number of users, and with it their message rate. */
import type { Control } from './control.js';
import { type PulseLoad, USERS_MAX, USERS_MIN } from './pulse.js';

/** While the slider moves, its value is sent at this interval. */
const SEND_INTERVAL_MS = 200;

export class LoadSlider {
  readonly #input: HTMLInputElement;
  readonly #text = document.getElementById('load-text')!;
  /** Messages per second per user. */
  #rate = 0;
  /** Set until the demo has received the slider's new value. Until then, the demo's old value must not move the slider back. */
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(input: HTMLInputElement, control: Control | undefined) {
    this.#input = input;
    input.min = String(USERS_MIN);
    input.max = String(USERS_MAX);
    input.disabled = control === undefined;
    input.addEventListener('input', () => {
      this.#showUsers(input.valueAsNumber);
      this.#timer ??= setTimeout(async () => {
        // the slider may move on while a value is on its way
        for (let sent = ''; sent !== input.value;) {
          sent = input.value;
          await control?.post(`load/${sent}`);
        }
        this.#timer = undefined;
      }, SEND_INTERVAL_MS);
    });
  }

  show({ users, perSecond }: PulseLoad): void {
    this.#rate = perSecond / users;
    if (this.#timer !== undefined) return;
    this.#input.value = String(users);
    this.#showUsers(users);
  }

  #showUsers(users: number): void {
    const perSecond = users * this.#rate;
    this.#input.style.setProperty('--filled', String((users - USERS_MIN) / (USERS_MAX - USERS_MIN)));
    this.#text.textContent = `${users} users, ${perSecond.toFixed(perSecond < 10 ? 1 : 0)} messages/s`;
  }
}
