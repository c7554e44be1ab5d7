/** A scripted scenario with unstored messages (`keep: false`): typing notices. Losing some must not affect stored messages. */
import { breakLinks, ownerOrder, ROOM, reader, type ScriptedScenario, START, setup, writer } from './standard.js';

/** When the owner dies. */
const AT = START + 1_500;
const [OWNER, COPY] = ownerOrder(ROOM) as [number, number];
const NODES = [0, 1, 2, 3, 4];
/** The host of the fourth client, which reads one long HTTP stream. */
const STREAM_READER = NODES.length + 3;
/** The scenario proves little unless readers receive more typing notices than this. */
const TYPING_MIN = 20;

export const UNSTORED: readonly ScriptedScenario[] = [
  {
    name: 'no stored message is lost when unstored ones are mixed in, while owners die and a reader often resumes',
    scenario: setup('typing', {
      clients: [
        { ...writer('writer0', 60, 4), typing: true },
        { ...writer('writer1', 90, 4), typing: true },
        reader('reader0'),
        { ...reader(''), withoutLibrary: 'stream' },
        { ...reader(''), withoutLibrary: 'relayed' },
      ],
      faults: [
        { at: AT, kind: 'kill', host: OWNER },
        // by now the new owner
        { at: AT + 4_500, kind: 'kill', host: COPY },
        // so often that the last message before a break is sometimes an unstored one
        ...Array.from({ length: 12 }, (_, i) => breakLinks(START + 600 * i, [STREAM_READER], NODES)).flat(),
      ],
    }),
    checkSituation: (_, history) => {
      const typing = history.filter((e) => e.kind === 'node' && e.event === 'typing').length;
      return typing > TYPING_MIN ? undefined : `only ${typing} unstored messages reached a reader`;
    },
  },
];
