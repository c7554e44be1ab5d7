/** `GET /v1/backup`: all history that the node holds, in the format of the files of `--data`. */
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { COPY_STEP_COST } from '../../core/channel/slot-copy.js';
import type { NodeContext } from '../node-context.js';
import { nextSlice } from '../scheduler.js';
import { headerOf } from '../store/header.js';
import { frameOf } from '../store/records.js';

export async function sendBackup(response: ServerResponse, { core, options }: NodeContext): Promise<void> {
  response.writeHead(200, { 'content-type': 'application/octet-stream', 'cache-control': 'no-store' });
  response.write(frameOf(headerOf(options)));
  const closed = once(response, 'close');
  for (const record of core.channels.backup()) {
    if (!response.write(frameOf(record))) await Promise.race([once(response, 'drain'), closed]);
    // `drain` comes within the same turn if the client is fast
    await nextSlice(core.slices, COPY_STEP_COST);
    if (response.destroyed) return;
  }
  response.end();
}
