/** Divides test files into lanes, which run side by side, so that the cores have work while tests with real nodes wait. */
import { join } from 'node:path';
import { hasDeadlines } from './isolation.js';

export const FOLDER = join('dist', 'test');

export interface Lane {
  readonly name: 'single' | 'released-manual' | `${'medium-' | ''}${'real-time' | 'computing'}`;
  /** Relative to `FOLDER`, in the order in which they start. */
  readonly files: readonly string[];
  /** Overrides AVA's configuration in package.json. */
  readonly settings: {
    readonly concurrency: number;
    readonly timeout?: string;
    readonly environmentVariables?: object;
  };
}

/** These tests use virtual time or none. */
const COMPUTING = /^(?:architecture|core|sim|types|wire)\/|^bench\/traffic/;
/** The slowest long tests start first, so that none of them is left to run alone at the end. */
const SLOWEST = [
  'examples/frameworks',
  'tutorial/',
  'connectors/',
  'surroundings/',
  'process/',
  'sim/judge/',
  'sim/mutants',
  'sim/',
];

/**
 * These long tests form the suite `extended`, because the gate must end within an hour on two cores. They test our own tools,
 * rarer features and platforms, or more cases of something that the other suites cover too.
 */
const EXTENDED = [
  /^bench\/|^sim\/(?:checkers|edited|growth|mutants|world)/,
  // its animation is drawn without a GPU, and leaves too little CPU time for the tests beside it
  /^console\/demo/,
  /^sim\/(?:judge\/judge|small-slices|month|presence|(?:delivery|ownership)\/sweep|delivery\/scenarios)/,
  /^(?:fairness|fuzz|replay)\/|\/scaler\.|^adapters\/socket-io-churn/,
  /^surroundings\/(?:all-launchers|browsers|frameworks|oldest|runtimes)|^examples\/frameworks/,
  /^connectors\/(?:kafka|postgres|redis)/,
  /^node\/entrances\/(?:sockets|protocols\/centrifugo)\/|^cli\/workers/,
  /^process\/(?:descriptors|full-node|membership)|^node\/small-heap/,
  /^tutorial\/git-url|^package\/managers/,
  /^adapters\/ai\/like-the-sdk|^cli\/(?:as-windows|garbage-collector)/,
];

const COMPUTING_SETTINGS = {
  concurrency: 2,
  // at a low priority, a test may take many times as long
  timeout: '15m',
  // V8's options apply only to whole processes
  workerThreads: false,
  nodeArguments: ['--min-semi-space-size=32', '--max-semi-space-size=32', '--single-threaded-gc'],
};

export function isLong(file: string): boolean {
  return file.endsWith('.long.test.js');
}

export function suiteOf(file: string): 'quick' | 'medium' | 'long' | 'extended' {
  if (file.endsWith('.medium.test.js')) return 'medium';
  if (!isLong(file)) return 'quick';
  return EXTENDED.some((pattern) => pattern.test(file)) ? 'extended' : 'long';
}

/** With only one lane, the output ends with all failures and one count. */
export function singleLane(files: readonly string[]): Lane {
  const isQuick = files.every((file) => suiteOf(file) === 'quick');
  return { name: 'single', files, settings: { concurrency: 4, ...(!isQuick && { timeout: '15m' }) } };
}

export function mediumLanes(files: readonly string[]): Lane[] {
  const [computing, others] = partition(files, onlyComputes);
  return [
    { name: 'medium-real-time', files: others, settings: { concurrency: 3 } },
    { name: 'medium-computing', files: computing, settings: COMPUTING_SETTINGS },
  ];
}

export function longLanes(files: readonly string[]): Lane[] {
  const slowest = SLOWEST.flatMap((prefix) => files.filter((file) => file.startsWith(prefix)));
  const [computing, others] = partition([...new Set([...slowest, ...files])], onlyComputes);
  return [
    // two files keep two cores busy, and a third would only make their nodes wait for a core
    { name: 'real-time', files: others, settings: { concurrency: 2, timeout: '10m' } },
    { name: 'computing', files: computing, settings: COMPUTING_SETTINGS },
  ];
}

/** The tests that run the manual's programs run once more, with the manual of the last release (test/docs/pages.ts). */
export const RELEASED_MANUAL: Lane = {
  name: 'released-manual',
  files: [
    'tutorial/tutorial.long',
    'surroundings/logins.long',
    'surroundings/logout.long',
    'surroundings/routers.long',
    'adapters/ai.long',
    'adapters/full-memory',
    'docs/code.long',
    'docs/starts.long',
    'docs/online-table',
    'node/app/stream-recipe',
  ].map((name) => `${name}.test.js`),
  settings: { concurrency: 2, timeout: '10m', environmentVariables: { MANUAL: 'released' } },
};

function onlyComputes(file: string): boolean {
  return COMPUTING.test(file) && !hasDeadlines(join(FOLDER, file), FOLDER);
}

function partition(files: readonly string[], isFirst: (file: string) => boolean): [string[], string[]] {
  const first = files.filter(isFirst);
  return [first, files.filter((file) => !first.includes(file))];
}
