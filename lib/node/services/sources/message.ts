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
