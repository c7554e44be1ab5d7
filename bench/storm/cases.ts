/** The storms that the benchmark measures, with their default sizes. */
import { deploy } from './deploy.js';
import { nodeDeath } from './node-death.js';
import type { Scene, SceneSetup } from './scene.js';

export interface StormCase {
  readonly name: string;
  readonly title: string;
  readonly start: (setup: SceneSetup) => Promise<Scene>;
  readonly isSecure: boolean;
  readonly users: number;
  /** The share of a core that each server has. */
  readonly share: number;
  /** The storm is stopped after this time. */
  readonly seconds: number;
}

const USUAL = { start: nodeDeath, isSecure: true, users: 1_500, share: 0.15, seconds: 90 } as const;

/** `tenfold` is compared with this storm. */
export const ABSORBED: StormCase = { ...USUAL, name: 'absorbed', title: 'A small storm, TLS', users: 300, seconds: 30 };
export const TENFOLD: StormCase = { ...ABSORBED, name: 'tenfold', title: 'Ten times that storm', users: 3_000 };

export const STORM_CASES: readonly StormCase[] = [
  { ...USUAL, name: 'plain', title: 'A node dies', isSecure: false },
  { ...USUAL, name: 'tls', title: 'A node dies, TLS' },
  { ...USUAL, name: 'heavy', title: 'A node dies, TLS, heavy load', users: 1_700, share: 0.1, seconds: 180 },
  { ...USUAL, name: 'deploy', title: 'A deploy without notice', start: deploy, isSecure: false },
  ABSORBED,
  TENFOLD,
];
