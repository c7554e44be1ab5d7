/** A deliberate bug that the judge must find. */
import type { Edit } from '../edited.js';
import type { Rule } from '../model/violation.js';
import type { JudgeScenario } from './steps.js';

export interface JudgeMutant {
  readonly name: string;
  readonly edit: Edit;
  /** `swarm` by default. */
  readonly profile?: string;
  /** Only this rule counts as detecting it. */
  readonly rule?: Rule;
  /** Seeds that have detected it, and so are tried first. */
  readonly seeds?: readonly number[];
  /** Few seeds detect it, so a change of the product's timing may start a long search for a new one. */
  readonly isRare?: boolean;
  /** For a bug that random faults hardly ever show: these run instead of seeds. */
  readonly scripted?: readonly JudgeScenario[];
}

export const inLog = (file: string, find: string, replace: string): Edit => ({
  file: `core/log/${file}`,
  find,
  replace,
});
