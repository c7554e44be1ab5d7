/** Answers the HTTP calls that monitor and administer a node or its cluster. */
import { plainError } from '../../../base/error-meanings.js';
import { HalodError } from '../../../base/errors.js';
import { checkNames } from '../../../base/nearest.js';
import type { Revoker } from '../../access/auth/revoker.js';
import type { AdminLog } from '../../access/logs/admin-log.js';
import type { CoreAccess } from '../../process/core-queries.js';
import { Inspector, type InspectorContext } from '../../services/inspection/inspector.js';
import { parseObject, readBody } from '../http/request.js';
import { sendJson } from '../http/respond.js';
import { type BackupContext, sendBackup } from './backup.js';
import type { Call, Handler, UnidentifiedCall } from './incoming-call.js';
import type { InspectionCall } from './inspection-calls.js';
import type { MetricsContext } from './metrics.js';
import { openApiOf } from './openapi.js';
import { REVOCATION_CALLS } from './revocation-calls.js';

export interface OperatorContext extends InspectorContext, BackupContext, MetricsContext {
  readonly settings: BackupContext['settings'] & MetricsContext['settings'];
  readonly url: string;
  readonly revoker: Revoker;
  readonly adminLog: AdminLog;
  /** Hands over slots and clients and stops, as on SIGTERM. Calls `onFreed` once the ports and the directory are free. */
  drainAndStop(onFreed?: () => void): void;
}

export async function sources({ response }: Call, context: OperatorContext): Promise<void> {
  sendJson(response, 200, JSON.stringify({ sources: (await context.sources?.list()) ?? [] }));
}

export function inspecting(ask: InspectionCall): Handler<OperatorContext> {
  return async ({ response, target, rest }, context) =>
    sendJson(response, 200, JSON.stringify(await ask(new Inspector(context), target.query, rest)));
}

export async function backup({ request, response }: Call, context: OperatorContext): Promise<void> {
  context.adminLog.onBackup(request.socket, request.headers['halod-backup-id']?.toString(), performance.now());
  await sendBackup(request, response, context);
}

export function drain({ request, response }: Call, context: OperatorContext): void {
  context.adminLog.onBegin('drain', request.socket);
  const json = JSON.stringify({ draining: true, id: context.core.id });
  if (request.headers['halod-wait'] === undefined) {
    sendJson(response, 202, json);
    return context.drainAndStop();
  }
  // with `halod-wait`, the answer only ends when the ports and --data are free for a new process
  request.socket.setTimeout(0);
  response.writeHead(202, { 'content-type': 'application/json', 'x-accel-buffering': 'no' }).write(`${json}\n`);
  context.drainAndStop(() => response.end());
}

export async function forget({ request, response }: Call, context: OperatorContext): Promise<void> {
  const target = parseObject(await readBody(request));
  checkNames('field', Object.keys(target), ['nodes']);
  const { nodes } = target;
  if (!Array.isArray(nodes) || nodes.some((id) => typeof id !== 'string'))
    throw new HalodError('bad-request', 'nodes must be a list of node ids');
  const forgotten = [...new Set(nodes)];
  context.core.forget(forgotten, context.now());
  await context.adminLog.track('forget', { nodes: forgotten }, request.socket, Promise.resolve());
  sendJson(response, 200, JSON.stringify({ forgotten }));
}

export function revoking(action: keyof typeof REVOCATION_CALLS): Handler<OperatorContext> {
  const { fields, run } = REVOCATION_CALLS[action];
  return async ({ request, response }, { revoker, adminLog }) => {
    const target = parseObject(await readBody(request));
    checkNames('field', Object.keys(target), fields);
    sendJson(response, 200, JSON.stringify(await adminLog.track(action, target, request.socket, run(target, revoker))));
  };
}

export function openApi({ response }: UnidentifiedCall, { url }: OperatorContext): void {
  sendJson(response, 200, JSON.stringify(openApiOf(url)));
}

export function live({ response }: UnidentifiedCall): void {
  sendJson(response, 200, '{"live":true}');
}

export function ready({ response }: UnidentifiedCall, { core }: CoreAccess): void {
  const { state, channels } = core;
  if (state !== 'serving') throw plainError(state === 'draining' || state === 'left' ? 'draining' : 'starting');
  if (channels.health.shouldLeaveBalancer) throw channels.health.outage;
  sendJson(response, 200, '{"ready":true}');
}

export async function metrics({ response, port }: Call, context: OperatorContext): Promise<void> {
  const { Metrics } = await import('./metrics.js');
  port.metrics ??= new Metrics(context);
  const { text, type } = await port.metrics.render();
  response.writeHead(200, { 'content-type': type, 'cache-control': 'no-store' }).end(text);
}
