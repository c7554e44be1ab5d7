/** The edits that remove all extensions from halod's membership, so that plain SWIM remains. */
import type { Edit } from '../../test/sim/edited.js';

/** The file, its text, and the replacement. */
const EDITS: readonly (readonly [string, string, string])[] = [
  // the suspect is not notified
  ['prober', 'this.#ports.notifySuspect(target);', ';'],
  ['suspicions', 'this.notifySuspect(entry);\n        this.#evaluate(', 'this.#evaluate('],
  // a closed or refused connection means nothing
  ['membership', 'this.#suspicions.onConnectionRefused(entry, now);', ';'],
  ['membership', "why === 'closed' && entry?.live", 'false'],
  // probes and gossip go to all members alike
  ['prober', 'suitable = this.#neighbours.watched', 'suitable = this.#view.entries'],
  ['prober', 'shuffle(this.#neighbours.watched', 'shuffle(this.#view.entries'],
  ['gossip-targets', 'links.peers.length >= count', 'false'],
  ['suspicions', "claim.kind !== 'suspect' || this.#shouldProbe(entry)", 'false'],
  // a node never suspects that it is itself cut off
  ['suspicions', 'others >= 2 && unreached', 'false && unreached'],
  // a member gets no time to refute
  ['suspicions', 'acceptsVerdict = this.#isJoining', 'acceptsVerdict = true'],
  ['suspicions', 'onProbeAnswered(entry, now) {', 'onProbeAnswered(entry, now) { return;'],
  ['suspicions', 'return suspicion.finalProbeSent ?', 'return true ?'],
  ['suspicions', 'now - entry.refutedAt > FLAPPING_WINDOW_MS', 'true'],
];

export const PLAIN_SWIM_EDITS = EDITS.map(
  ([file, find, replace]): Edit => ({ file: `core/cluster/membership/${file}`, find, replace }),
);
