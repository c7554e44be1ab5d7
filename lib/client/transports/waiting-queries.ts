/**
 * A request for a pattern's next page stays open like a long poll. It therefore competes for one of the few open
 * requests that a site's tabs share (tabs.ts). Its claim to such a request is called a place here.
 */
import { TIMEOUTS } from '../../base/timeouts.js';
import type { ServerMessage } from '../../wire/messages.js';
import { Tabs } from './tabs.js';

/** A pattern ranks below the channels of visible tabs, and above those of hidden ones. */
const PATTERN_WEIGHT = 0.75;
/** An unused place is kept for this long, so that the request for the next page can reuse it. */
const KEPT_MS = 2_000;

interface QueryPlace {
  readonly tabs: Tabs;
  /** Set while a query uses the place. */
  request?: AbortController | undefined;
  timer?: ReturnType<typeof setTimeout>;
}

export class WaitingQueries {
  readonly #places = new Set<QueryPlace>();

  /** `ask` must long-poll if it gets a signal, and otherwise request an immediate answer. `helloUrl` is the `askedUrl` of `Tabs`. */
  async run(helloUrl: string, ask: (signal?: AbortSignal) => Promise<ServerMessage>): Promise<ServerMessage> {
    const place = [...this.#places].find(({ request }) => !request) ?? this.#add(helloUrl);
    clearTimeout(place.timer);
    place.request = new AbortController();
    const { signal } = place.request;
    try {
      if (place.tabs.mayKeepOpen)
        return await ask(signal).catch((error) => (signal.aborted ? ask() : Promise.reject(error)));
      const answer = await ask();
      if (answer.type === 'history' && answer.messages.length === 0 && !answer.more)
        await new Promise((resolve) => setTimeout(resolve, TIMEOUTS.pollPauseMs));
      return answer;
    } finally {
      place.request = undefined;
      if (this.#places.has(place)) place.timer = setTimeout(() => this.#remove(place), KEPT_MS);
    }
  }

  close(): void {
    for (const place of this.#places) this.#remove(place);
  }

  #add(helloUrl: string): QueryPlace {
    const place: QueryPlace = { tabs: new Tabs(helloUrl, () => place.request?.abort(), PATTERN_WEIGHT) };
    this.#places.add(place);
    return place;
  }

  #remove(place: QueryPlace): void {
    this.#places.delete(place);
    clearTimeout(place.timer);
    place.tabs.close();
    place.request?.abort();
  }
}
