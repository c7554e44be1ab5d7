/** The faults of faults.ts on a cluster that grows from three nodes to five and shrinks again, with only the model's users. */
import { SeededRandom } from '../../../test/sim/world-random.js';
import { JUDGED_OPTIONS, JudgedUsers } from '../harness/judged-users.js';
import type { TortureScenario } from '../scenario.js';
import { Nemesis } from './nemesis.js';

export const judge: TortureScenario = {
  title: 'every operation under random faults on 3 to 5 nodes, judged by the model',
  testbed: { nodes: 3, onDisk: true, options: JUDGED_OPTIONS },
  async run(testbed, { seed, say, minutes }) {
    if (!testbed.network.canCut) say('without partitions, which need root');
    const users = new JudgedUsers(testbed, new SeededRandom(seed, 2));
    const nemesis = new Nemesis(testbed, new SeededRandom(seed), users);
    await nemesis.run(performance.now() + minutes * 60_000, say);
    const { figures, failures } = await users.finish();
    return { failures, figures: [...nemesis.figures, ...figures] };
  },
};
