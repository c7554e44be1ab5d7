/**
 * Any node may change a group's hold, so two holds of one group must merge to the same result on every node. No merge
 * moves the beginning of a group forwards, except past its deletion.
 */

import type { Hold, HoldDetails, StoredSettings } from '../../../../wire/peer/holds.js';
import { HOLD } from '../../../../wire/peer/holds.js';
import type { ChannelChoice } from '../../../../wire/peer/patterns.js';

export const NO_DETAILS: HoldDetails = {
  deletedAt: 0,
  settings: { leaseMs: null, drops: null, attempts: null, backoffMs: null, delayMs: null },
  deadLetters: 0,
  reportedUpTo: 0,
  isMigrated: false,
  inheritance: null,
};

export function newHold(
  group: string,
  choice: ChannelChoice,
  { version, from }: Pick<Hold, 'version' | 'from'>,
  details: Partial<HoldDetails>,
): Hold {
  return {
    group,
    version,
    mode: 'refuse',
    choice,
    from,
    earlier: [],
    lostUpTo: 0,
    details: { ...NO_DETAILS, ...details },
  };
}

export function deletedHold(group: string, deletedAt: number, isMigrated: boolean): Hold {
  const nothing = { names: [], isLiteral: true };
  return { ...newHold(group, nothing, { version: deletedAt, from: 0 }, { deletedAt, isMigrated }), mode: 'deleted' };
}

/** The group is owed no entry with a lower stamp. */
export function oldestStampOf({ earlier, from }: Hold): number {
  return earlier[0]?.from ?? from;
}

/** The same for choices that differ only in the order of their names. */
export function keyOfChoice({ names, isLiteral }: ChannelChoice): string {
  return [isLiteral, ...names.toSorted()].join('\n');
}

/** Returns `known` or `other` itself if the result equals it. */
export function mergeHolds(known: Hold, other: Hold): Hold {
  if (known.details === undefined && other.details === undefined) return other.version > known.version ? other : known;
  if (known.details === undefined) return awaitsMigration(known, other) ? known : other;
  if (other.details === undefined) return awaitsMigration(other, known) ? other : known;
  const merged = mergeDetailed([known, other], known.details, other.details);
  return [known, other].find((hold) => textOf(hold) === textOf(merged)) ?? merged;
}

/**
 * Whether a hold of 1.0.0 stands for jobs that `hold` lacks, because an empty node has created the group again. Otherwise
 * it is outdated, or is `hold` itself as a node of 1.0.0 has passed it on.
 */
function awaitsMigration(old: Hold, hold: Hold): boolean {
  const { isMigrated, deletedAt } = hold.details!;
  if (old.mode === 'deleted' || isMigrated || old.version <= deletedAt) return false;
  return hold.mode === 'deleted' || oldestStampOf(old) < hold.from;
}

function mergeDetailed(holds: readonly Hold[], a: HoldDetails, b: HoldDetails): Hold {
  const deletedAt = Math.max(a.deletedAt, b.deletedAt);
  const isMigrated = a.isMigrated || b.isMigrated;
  const alive = holds.filter(({ version }) => version > deletedAt);
  const [first] = alive.sort((x, y) => x.from - y.from || (textOfStart(x) < textOfStart(y) ? -1 : 1));
  if (first === undefined) return deletedHold(holds[0]!.group, deletedAt, isMigrated);
  const highest = (numberOf: (hold: Hold) => number): number => Math.max(...alive.map(numberOf));
  return {
    ...first,
    version: highest(({ version }) => version),
    from: Math.max(first.from, deletedAt + 1),
    lostUpTo: highest(({ lostUpTo }) => lostUpTo),
    details: {
      deletedAt,
      settings: mergeSettings(a.settings, b.settings, deletedAt),
      deadLetters: highest(({ details }) => details!.deadLetters),
      reportedUpTo: highest(({ details }) => details!.reportedUpTo),
      isMigrated,
      inheritance: first.from > deletedAt ? first.details!.inheritance : null,
    },
  };
}

function mergeSettings(a: StoredSettings, b: StoredSettings, deletedAt: number): StoredSettings {
  const merged = { ...a };
  for (const name of Object.keys(a) as (keyof StoredSettings)[]) {
    const valid = [a[name], b[name]].flatMap((one) => (one !== null && one.version > deletedAt ? [one] : []));
    merged[name] = valid.sort((x, y) => y.version - x.version || y.value - x.value)[0] ?? null;
  }
  return merged;
}

function textOfStart({ choice, details }: Hold): string {
  return JSON.stringify([choice.isLiteral, choice.names, details!.inheritance]);
}

function textOf(hold: Hold): string {
  return JSON.stringify(HOLD.write(hold));
}
