/**
 * `halod/resumable-stream`: a publisher and a subscriber for the package `resumable-stream`, in place of its Redis clients.
 * They use the node in this process, so each instance of the app can resume streams of the others.
 */
import type { Node } from '../../index.js';
import { NodePublisher, type StreamPublisher } from './publisher.js';
import { NodeSubscriber, type StreamSubscriber } from './subscriber.js';

export type { StreamPublisher } from './publisher.js';
export type { StreamSubscriber } from './subscriber.js';

/**
 * Creates the publisher and the subscriber that the package `resumable-stream` needs, in place of its Redis clients.
 * @example
 * ```ts
 * import { streamStore } from 'halod/resumable-stream';
 * import { createResumableStreamContext } from 'resumable-stream/generic';
 *
 * const streams = createResumableStreamContext({ waitUntil: null, ...streamStore(node) });
 * ```
 */
export function streamStore(node: Node): { publisher: StreamPublisher; subscriber: StreamSubscriber } {
  return { publisher: new NodePublisher(node), subscriber: new NodeSubscriber(node) };
}
