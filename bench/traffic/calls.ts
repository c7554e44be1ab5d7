/** Counts the calls of halod's own functions, as a measure of work that does not depend on the machine. */
import { Session } from 'node:inspector';

export const LIBRARY = new URL('../../lib/', import.meta.url).href;

/** The work runs several times slower, because V8 does not optimize code while it counts. */
export function callsDuring(work: () => void): number {
  let calls = 0;
  // a session with the own thread answers at once
  const session = new Session();
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.startPreciseCoverage', { callCount: true });
  // this resets the counts
  session.post('Profiler.takePreciseCoverage');
  work();
  session.post('Profiler.takePreciseCoverage', (error, coverage) => {
    if (error) return;
    const functions = coverage.result.flatMap(({ url, functions }) => (url.startsWith(LIBRARY) ? functions : []));
    for (const { ranges } of functions) calls += ranges[0]!.count;
  });
  session.disconnect();
  if (calls === 0) throw new Error('V8 has counted no calls');
  return calls;
}
