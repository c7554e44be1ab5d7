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
  return addressed(sourceName, template, entry, readJson(entry.json, messageSize));
}

/** What the channels of a skipped entry get. @throws Error if the entry names no valid channels */
export function deletionsOf(sourceName: string, template: Template, entry: SourceEntry): SourceMessage[] {
  let json = 'null';
  try {
    json = readJson(entry.json, Number.POSITIVE_INFINITY);
  } catch {
    // the entry's other fields may name its channels
  }
  return addressed(sourceName, template, entry, json).map((message) => ({
    ...message,
    json: 'null',
    isDeletion: true,
  }));
}

function addressed(sourceName: string, template: Template, entry: SourceEntry, json: string): SourceMessage[] {
  const channels = fillTemplate(template, entry, json);
  for (const channel of channels) {
    checkChannel(channel);
    if (isOfSource(channel) || channel === deadLetterChannelOfSource(sourceName))
      throw new Error(`the channel ${channel} is reserved`);
  }
  if (entry.id === undefined) throw new Error('it has no id');
  const id = `${sourceName}:${entry.id}`;
  checkId(id);
  return channels.map((channel) => ({ channel, id, json }));
}
