/** The order in which the parts of a node stop: first its work, then its connections and files, and last its timers. */

import type { CoreRun } from './core-run.js';
import type { GracefulStop } from './graceful-stop.js';
import type { NodeParts } from './parts.js';
import type { Startup } from './startup.js';

/** A node that is closed during its start has no `run` yet, and may have no disk. */
export async function stopParts(
  parts: NodeParts,
  startup: Pick<Startup, 'releaseFiles'>,
  run: CoreRun | null,
  gracefulStop: GracefulStop,
): Promise<void> {
  gracefulStop.giveUpAppWork();
  const positionsSaved = run?.opened.sources?.stop();
  parts.silentWriters.stop();
  parts.groups.stop();
  parts.trend.stop();
  parts.lifecycle.stopOnFailure(() => run?.core.stop());
  parts.pinger.shutDown();
  parts.scheduler.stop();
  run?.stopPeers();
  // after a drain the connections are closed last, because `halod drain` waits on one until --data is unlocked
  const wasDrained = gracefulStop.hasDrainBegun;
  if (!wasDrained) await parts.listeners.close();
  await positionsSaved;
  await parts.accessControl.revoker.close();
  await startup.releaseFiles();
  parts.unreached.reportAll();
  if (gracefulStop.webhooksDeadline !== null) await parts.webhooks?.finish(gracefulStop.webhooksDeadline);
  gracefulStop.onFreed();
  if (wasDrained) await parts.listeners.close();
  parts.pinger.stop();
  parts.accessControl.stop();
}
