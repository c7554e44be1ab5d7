/** The systems whose capacity is measured, and the ways in which an operator could divide a number of machines for each. */

export interface MachineSplit {
  /** Machines that serve users. */
  readonly servers: number;
  /** Redis shards, each on a machine of its own, or streams of JetStream. */
  readonly shards?: number;
  /** Absent if there is nothing to plan. */
  readonly plan?: string;
}

export const MACHINES = [1, 3, 6, 12] as const;
type Size = (typeof MACHINES)[number];

/** By the name of the system. */
export type Splits = Readonly<Record<string, (machines: Size) => MachineSplit[]>>;

const allServers = (servers: number): MachineSplit[] => [{ servers }];

function withRedis(servers: number, shards: number): MachineSplit {
  return { servers, shards, plan: `${servers} servers + ${shards} Redis` };
}

function withRedisShards(counts: Record<Exclude<Size, 1>, number[]>): Splits[string] {
  return (machines) =>
    machines === 1 ? allServers(1) : counts[machines].map((shards) => withRedis(machines - shards, shards));
}

export const SPLITS: Splits = {
  halod: allServers,
  'halod-earlier': allServers,
  'centrifugo-history': withRedisShards({ 3: [1], 6: [2, 3], 12: [3, 4, 5] }),
  // A namespace has one stream, so a second Redis would be idle. Every server reads all of it, so fewer servers can be faster.
  'socketio-streams': (machines) =>
    machines === 1
      ? allServers(1)
      : (machines === 12 ? [5, 11] : [machines - 1]).map((servers) => withRedis(servers, 1)),
  'nats-js': (servers) =>
    [...new Set([Math.ceil(servers / 3), servers, servers * 4])].map((shards) => {
      return { servers, shards, plan: shards === 1 ? '1 stream' : `${shards} streams` };
    }),
  nats: allServers,
};

/** With rooms, Redis stores fewer messages for each delivery, so more of the machines should serve users. */
export const ROOM_SPLITS: Splits = {
  ...SPLITS,
  'centrifugo-history': withRedisShards({ 3: [1], 6: [1, 2], 12: [1, 2, 3] }),
};
