/** The fields of `GET /v1/cluster` that the console uses. */

export interface ListedNode {
  readonly id: string;
  /** Usually the time of its start. */
  readonly generation: number;
  readonly url: string;
  readonly state: string;
  readonly weight: number;
  readonly zone: string;
  readonly slots: number;
  /** -1 if the node has not reported it yet. */
  readonly connections: number;
  readonly version: string;
}

export interface Cluster {
  readonly cluster: string;
  readonly iteration: string;
  readonly slots: number;
  readonly copies: number;
  readonly acks: number;
  readonly self: string;
  readonly nodes: readonly ListedNode[];
  readonly wanted: {
    readonly nodes: number;
    readonly why: string;
    readonly load: { readonly nodes: number; readonly why: string };
  };
}

export function isLive({ state }: ListedNode): boolean {
  return ['alive', 'suspect', 'draining', 'joining'].includes(state);
}

export function countOf(count: number, word: string): string {
  return `${count.toLocaleString('en')} ${word}${count === 1 ? '' : 's'}`;
}
