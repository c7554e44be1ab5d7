/** The entry to the built-in connectors. Each offers the same `read` as an app's own source, and knows nothing of the node. */
import type { Source, SourceOptions } from '../config/source.js';
import { parseSourceUrl } from '../config/source-url.js';

/** Loads only the connector that the options name. @throws OptionError if its client library is missing */
export async function loadReader(
  options: Extract<SourceOptions, { url: string }>,
  messageSize: number,
  warn: (text: string) => void,
): Promise<Source['read']> {
  const settings = { url: parseSourceUrl(options.url), channel: options.channel, messageSize, warn };
  if ('table' in options) return (await import('./postgres/postgres.js')).outboxReader(options.table, settings);
  if ('stream' in options) return (await import('./redis/redis.js')).streamReader(options.stream, settings);
  return (await import('./kafka/kafka.js')).topicReader(options.topic, settings);
}
