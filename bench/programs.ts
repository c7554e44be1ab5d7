/** What `npm run bench -- NAME` measures. Each program is the `main.ts` in the folder of that name. */
export const PROGRAMS = {
  counts: 'the function calls and allocated bytes of a message, which a test keeps within a budget',
  deploys: 'whether rolling and blue/green deploys lose anything',
  earlier: 'the CPU time of a delivery, beside an earlier release',
  'fast-path': 'the CPU time of publishes and upgrades with and without node:http',
  guest: 'the time and memory that a node adds to the start of an app, beside Socket.IO',
  'hold-up': 'how long changes of the cluster hold up a pattern and a worker',
  'large-messages': 'what messages of 1 MB in one room do to the nodes and to other users',
  overload: 'three nodes at ten times the load that they can take',
  replay: 'chat logs, sent through a cluster and checked',
  restart: 'the start of a node with a full history',
  soak: 'whether memory levels off in half an hour of real time',
  'small-machine': 'what three embedded nodes carry with 512 MiB and a quarter of a core each',
  storm: 'how real clients return after a node has died or after a deploy, beside Centrifugo',
  suspend: 'how soon messages flow again after all nodes were suspended',
  traffic: 'frames, bytes and function calls per message',
  types: 'the time that typed channels add to a type check',
} as const;
