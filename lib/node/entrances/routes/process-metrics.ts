/**
 * The metrics of Node.js that prom-client collects. Five of them list every connection, which takes about 3 µs for each, so a node
 * with 100,000 clients would stop for 0.3 s at each scrape.
 */
import { readdir, stat } from 'node:fs/promises';
import type { Gauge, Registry } from 'prom-client';

/** With more clients, the gauges of handles and resources are estimated from the change in the number of clients. */
const LISTED_CLIENTS_MAX = 2_000;

/** The gauges, each with the labels under which it counts a connection. */
const LISTING_GAUGES = {
  nodejs_active_handles: { type: 'Socket' },
  nodejs_active_handles_total: {},
  nodejs_active_resources: { type: 'TCPSocketWrap' },
  nodejs_active_resources_total: {},
} as const;

type Collected = Gauge & { collect(): void | Promise<void> };

/** Call it after `collectDefaultMetrics`. */
export function avoidListingConnections(registry: Registry, clientCount: () => number): void {
  for (const [name, labels] of Object.entries(LISTING_GAUGES)) {
    const gauge = registry.getSingleMetric(name) as Collected | undefined;
    if (gauge === undefined) continue;
    const collectByListing = gauge.collect.bind(gauge);
    let clientsAtLastScrape = 0;
    gauge.collect = () => {
      const clients = clientCount();
      if (clients <= LISTED_CLIENTS_MAX) collectByListing();
      else gauge.inc(labels, clients - clientsAtLastScrape);
      clientsAtLastScrape = clients;
    };
  }
  const descriptors = registry.getSingleMetric('process_open_fds') as Collected | undefined;
  // counting fails if there is no /proc or no free descriptor, and the gauge then keeps its value
  if (descriptors !== undefined)
    descriptors.collect = () =>
      countDescriptors().then(
        (count) => descriptors.set(count),
        () => undefined,
      );
}

/**
 * Since Linux 6.2, the size of this directory is the number of open descriptors. Before that it must be listed, which
 * opens one more.
 */
async function countDescriptors(): Promise<number> {
  return (await stat('/proc/self/fd')).size || (await readdir('/proc/self/fd')).length - 1;
}
