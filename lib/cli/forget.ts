/** `halod forget`: declares failed nodes gone for good. */
import { countOf, printJson, printLine } from './output.js';
import { type CommonOptions, call } from './request.js';

export async function runForget(nodes: readonly string[], options: CommonOptions): Promise<void> {
  const answer = await call<{ forgotten: string[] }>(options, '/v1/forget', { nodes });
  if (options.json) printJson(answer);
  else printLine(`the cluster has forgotten ${countOf(answer.forgotten.length, 'node')}`);
}
