/**
 * Asks the demo's process to set the load, or to add, drain or kill a node. The port and the key are in the part of the page's
 * address after `#`, which browsers never send to a server. A page opened without that part can only watch.
 */
import { showRefusal } from './trouble.js';

const STORAGE_KEY = 'halod-demo-control';

export class Control {
  readonly #url: string;
  readonly #key: string;

  private constructor(url: string, key: string) {
    this.#url = url;
    this.#key = key;
  }

  static fromLocation(): Control | undefined {
    const given = location.hash.slice(1) || sessionStorage.getItem(STORAGE_KEY) || '';
    const match = /^control=(\d{1,5})\.([\w-]{16,64})$/.exec(given);
    if (!match) return undefined;
    sessionStorage.setItem(STORAGE_KEY, given);
    return new Control(`http://127.0.0.1:${match[1]}`, match[2]!);
  }

  /** `action`: `add`, `drain/NODE`, `kill/NODE` or `load/USERS`. If it fails, the page says why. */
  async post(action: string): Promise<void> {
    try {
      const response = await fetch(`${this.#url}/${action}`, {
        method: 'POST',
        headers: { authorization: `Bearer ${this.#key}` },
      });
      if (!response.ok) showRefusal(await response.text());
    } catch {
      showRefusal('The demo does not answer. If you have restarted it, open the address that it printed.');
    }
  }
}
