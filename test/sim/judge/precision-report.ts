/** Says how much of a sweep the rules of precision have judged, because overlapping faults suspend them. */
import { overlapsOf } from '../model/overlaps.js';
import { type JudgeOutcome, MEET_MS } from './run.js';

export const isJudgedPrecisely = ({ history }: JudgeOutcome): boolean =>
  overlapsOf(history.outages, MEET_MS).length === 0;

export class PrecisionReport {
  readonly #runs: { readonly profile: string; readonly isPrecise: boolean }[] = [];

  add(outcome: JudgeOutcome): void {
    this.#runs.push({ profile: outcome.scenario.profile, isPrecise: isJudgedPrecisely(outcome) });
  }

  rows(): string[] {
    const profiles = [...new Set(this.#runs.map(({ profile }) => profile))].sort();
    const shares = profiles.map((profile) => `${profile} ${this.#shareOf(profile)}`);
    return [`precision was required throughout ${this.#shareOf()} runs: ${shares.join(', ')}`];
  }

  #shareOf(only?: string): string {
    const runs = this.#runs.filter(({ profile }) => only === undefined || profile === only);
    return `${runs.filter(({ isPrecise }) => isPrecise).length} of ${runs.length}`;
  }
}
