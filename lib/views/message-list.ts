/** Stored messages in their order, with an index by id, so that a change need not compare the id of every message. */
import { withEdit } from '../client/edits.js';
import type { Message } from '../client/index.js';
import type { ListedDeletion } from '../wire/messages.js';

export class MessageList {
  #messages: Message[] = [];
  /** A list for each id, because ids are unique only per user. */
  readonly #byId = new Map<string, Message[]>();

  get messages(): readonly Message[] {
    return this.#messages;
  }

  has({ id, user }: { readonly id: string; readonly user?: string | undefined }): boolean {
    return !!this.#byId.get(id)?.some((message) => message.user === user);
  }

  push(message: Message): void {
    this.#messages.push(message);
    this.#index(message);
  }

  prepend(older: readonly Message[]): void {
    this.#messages = older.concat(this.#messages);
    for (const message of older) this.#index(message);
  }

  edit(edit: Message): void {
    const found = this.#byId.get(edit.id) ?? [];
    for (const [i, message] of found.entries()) {
      found[i] = withEdit(message, edit);
      this.#messages[this.#messages.indexOf(message)] = found[i];
    }
  }

  onDeleted({ id, user }: ListedDeletion): void {
    if (id === null) this.trim(0);
    else this.delete(id, (message) => !user || user === message.user);
  }

  delete(id: string, matches: (message: Message) => boolean): void {
    for (const message of this.#byId.get(id)?.filter(matches) ?? []) {
      this.#messages.splice(this.#messages.indexOf(message), 1);
      this.#unindex(message);
    }
  }

  /** Removes the oldest messages until at most `length` remain. Returns whether it removed any. */
  trim(length: number): boolean {
    const removed = this.#messages.splice(0, this.#messages.length - length);
    for (const message of removed) this.#unindex(message);
    return removed.length > 0;
  }

  #unindex(message: Message): void {
    const rest = this.#byId.get(message.id)!.filter((other) => other !== message);
    if (rest.length > 0) this.#byId.set(message.id, rest);
    else this.#byId.delete(message.id);
  }

  #index(message: Message): void {
    this.#byId.set(message.id, [...(this.#byId.get(message.id) ?? []), message]);
  }
}
