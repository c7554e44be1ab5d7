/**
 * `npm run bench -- presence`: a room on one node, with users who join and leave all the time. Measures the CPU time and memory that
 * each member costs the node, and the bytes that each member gets, with and without presence.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { benchmark, originOf, run, wholeNumber } from '../harness/command.js';
import { cpuMsOf, pssBytesOf } from '../harness/proc.js';
import { ResultFiles, table } from '../harness/report.js';
import { LeanWebSocket } from '../harness/websocket.js';
import { loopbackPlace } from '../torture/harness/network.js';
import { TortureNode } from '../torture/harness/node-process.js';
import { checkOpenFiles } from '../workloads/idle.js';

/** There are as many leaves. */
const JOINS_PER_S = 100;
const WARM_UP_S = 5;

const command = benchmark('bench -- presence', 'Measures what the members of a room cost while users join and leave.')
  .option('--members <N>', 'users of the room', wholeNumber(1), 10_000)
  .option('--seconds <N>', 'length of a measurement', wholeNumber(1), 20);

await run<{ members: number; seconds: number; extend?: boolean }>(command, async (options) => {
  const { members, seconds } = options;
  checkOpenFiles(members);
  const rows = [await measure(members, seconds, false), await measure(members, seconds, true)];
  const origin = originOf(command);
  const page = `# Presence

A room of ${members.toLocaleString('en')} members on one node, with ${JOINS_PER_S} joins and as many leaves per second. With presence, up to 1,000 members see each
other by name; in a larger room they see how many there are. Memory is that of the node and includes garbage.

${table(Object.keys(rows[0]!), rows.map(Object.values))}

${origin}`;
  const files = new ResultFiles('presence', options);
  files.save({ origin, rows }, { page });
  console.log(`${page}\n\nwritten to ${files.pageFile}`);
  return true;
});

async function measure(members: number, seconds: number, presence: boolean) {
  const node = await TortureNode.start({ place: loopbackPlace('n1'), options: [], isVerbose: false });
  try {
    const memoryBefore = pssBytesOf([node.pid]);
    let bytes = 0;
    const countBytes = (_data: Buffer, start: number, end: number): void => {
      bytes += end - start;
    };
    const sockets: LeanWebSocket[] = [];
    for (let i = 0; i < members; i++) sockets.push(await connect(node.url, `user${i}`, countBytes));
    const subscription = { channel: 'room', presence };
    for (const socket of sockets) socket.send(JSON.stringify({ type: 'subscribe', ...subscription }));
    const present = [...sockets];
    const away: LeanWebSocket[] = [];
    /** Lets members leave and come back; on average 1 % are away. Resolves with the seconds this really took. */
    const churn = async (durationS: number): Promise<number> => {
      const startedAt = performance.now();
      for (let changes = 0; ; await pause(10)) {
        const passedS = (performance.now() - startedAt) / 1e3;
        if (passedS >= durationS) return passedS;
        for (; changes < passedS * JOINS_PER_S * 2; changes++) {
          // the more are away, the likelier a join; with 1 % away, half are joins
          const isJoin = away.length > Math.random() * members * 0.02;
          const member = (isJoin ? away : present).shift()!;
          (isJoin ? present : away).push(member);
          member.send(JSON.stringify({ type: isJoin ? 'subscribe' : 'unsubscribe', ...subscription }));
        }
      }
    };
    await churn(WARM_UP_S);
    const memory = pssBytesOf([node.pid]) - memoryBefore;
    const cpuBefore = cpuMsOf([node.pid]);
    bytes = 0;
    const passedS = await churn(seconds);
    const cpuMs = (cpuMsOf([node.pid]) - cpuBefore) / passedS;
    if (!sockets.every(({ isOpen }) => isOpen)) throw new Error('members have lost their connections');
    return {
      presence: presence ? 'yes' : 'no',
      'node CPU, ms/s': cpuMs,
      'CPU per member, µs/s': (cpuMs * 1e3) / members,
      'bytes/s to each member': bytes / members / passedS,
      'memory per member, bytes': memory / members,
    };
  } finally {
    await node.kill();
  }
}

function connect(url: string, user: string, onMessage: (data: Buffer, start: number, end: number) => void) {
  const { hostname: host, port } = new URL(url);
  return new Promise<LeanWebSocket>((resolve, reject) => {
    const onClose = (code: number, why: string) => reject(new Error(`${user} was disconnected: ${code} ${why}`));
    const target = { host, port: Number(port), path: `/v1/ws?user=${user}` };
    const socket = new LeanWebSocket(target, { onOpen: () => resolve(socket), onMessage, onClose });
  });
}
