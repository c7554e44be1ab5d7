/** What `npm run bench -- NAME` measures. Each program is the `main.ts` in the folder of that name. */
export const PROGRAMS = {
  churn: 'whether memory levels off over three days',
  earlier: 'the CPU time of a delivery, beside an earlier release',
  growth: 'a cluster that grows and shrinks with its load',
  'hold-up': 'how long changes of the cluster hold up a pattern and a worker',
  hostile: 'how one hostile client affects the others',
  membership: 'how fast simulated nodes agree on the members',
  overload: 'three nodes at ten times the load that they can take',
  presence: 'what presence costs in a large room',
  replay: 'chat logs, sent through a cluster and checked',
  restart: 'the start of a node with a full history',
  sockets: 'the throughput of a socket',
  sources: 'the rate and delay of each source',
  table: 'the slot table, beside other algorithms',
  traffic: 'frames, bytes and function calls per message',
  types: 'the time that typed channels add to a type check',
} as const;
