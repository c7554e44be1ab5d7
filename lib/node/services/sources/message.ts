/** Converts an entry of a source into its messages, one for each of its channels. */

import type { SourceEntry } from '../../../config/source.js';
import { fillTemplate, readJson, type Template } from '../../../config/source-fields.js';
import { isOfSource } from '../../../core/delivery/grants.js';
import { DEAD_LETTER_PREFIX } from '../../../wire/client/groups.js';
import { checkChannel, checkId } from '../../../wire/names.js';

export interface SourceMessage {
  readonly channel: string;
  readonly id: string;
  readonly json: string;
  /** In place of the message with this id, the channel gets its deletion, by which readers know that they lack it. */
  readonly isDeletion?: boolean | undefined;
}

export function deadLetterChannelOfSource(name: string): string {
  return `${DEAD_LETTER_PREFIX}source:${name}`;
}

/** The JSON is passed on as text, so that long numbers keep their digits. @throws Error that says why there are no messages */
export function messagesOf(
  sourceName: string,
  template: Template,
  entry: SourceEntry,
  messageSize: number,
): SourceMessage[] {
  const json = readJson(entry.json, messageSize);
  const channels = fillTemplate(template, entry, json);
  for (const channel of channels) checkDestination(sourceName, channel);
  const id = idOf(sourceName, entry);
  return channels.map((channel) => ({ channel, id, json }));
}

/** What the valid channels of a skipped entry get, whatever else is wrong with it. @throws Error if it has no id, or lacks a field */
export function deletionsOf(sourceName: string, template: Template, entry: SourceEntry): SourceMessage[] {
  const id = idOf(sourceName, entry);
  const json = entry.json instanceof Uint8Array ? new TextDecoder().decode(entry.json) : entry.json;
  return fillTemplate(template, entry, json, { skipsBadElements: true }).flatMap((channel) => {
    try {
      checkDestination(sourceName, channel);
      return { channel, id, json: 'null', isDeletion: true };
    } catch {
      return [];
    }
  });
}

function checkDestination(sourceName: string, channel: string): void {
  checkChannel(channel);
  if (isOfSource(channel) || channel === deadLetterChannelOfSource(sourceName))
    throw new Error(`the channel ${channel} is reserved`);
}

function idOf(sourceName: string, entry: SourceEntry): string {
  if (entry.id === undefined) throw new Error('it has no id');
  const id = `${sourceName}:${entry.id}`;
  checkId(id);
  return id;
}
