/** The entry to the built-in connectors. Each offers the same `read` as an app's own source, and knows nothing of the node. */
import { type NodeOptions, OptionError } from '../config/options.js';
import type { Connector, SourceOptions } from '../config/source.js';
import { deleteAfterMsOf } from '../config/source-options.js';
import { parseSourceUrl } from '../config/source-url.js';

/** Loads only the connector that the options name. @throws OptionError if its client library is missing, or it can keep no position */
export async function loadConnector(
  options: Extract<SourceOptions, { url: string }>,
  { cluster, data, messageSize, sources }: Pick<NodeOptions, 'cluster' | 'data' | 'messageSize' | 'sources'>,
  warn: (text: string) => void,
): Promise<Connector> {
  const { name: source, channel, start } = options;
  const siblings = sources.filter((other) => tableOf(other) === tableOf(options)).map(({ name }) => name);
  const deleteAfterMs = deleteAfterMsOf(options);
  const url = parseSourceUrl(options.url);
  const needsStore = !data && start !== 'now';
  const settings = { url, channel, messageSize, cluster, source, start, needsStore, deleteAfterMs, siblings, warn };
  if ('table' in options) return (await import('./postgres/postgres.js')).outboxConnector(options.table, settings);
  if ('stream' in options) return (await import('./redis/redis.js')).streamConnector(options.stream, settings);
  if (needsStore)
    throw new OptionError(
      'sources',
      `sources: ${source}: Kafka keeps no position, so a restart would publish the whole topic again; give the nodes a data directory (--data, or data in createNode), or set the source's start to "now"`,
    );
  return (await import('./kafka/kafka.js')).topicConnector(options.topic, settings);
}

/** The same text for sources that name one table in the same way, whatever their roles. */
function tableOf(options: SourceOptions): string | undefined {
  if ('read' in options || !('table' in options)) return undefined;
  const { addresses, user, path, parameters } = parseSourceUrl(options.url);
  // the database is named after the role by default
  return JSON.stringify([addresses, path || user, [...parameters], options.table]);
}
