/**
 * When a node stops, it still answers the requests that have arrived over HTTP. The last answer closes its connection, so that
 * the client uses another node.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { plainError } from '../../../base/error-meanings.js';
import { TIMEOUTS } from '../../../base/timeouts.js';
import { sendError } from '../http/respond.js';
import type { FastPath } from './fast-path.js';

const CHECK_INTERVAL_MS = 10;
/** The node waits until this many checks in a row find no unanswered request, because more may still be on their way. */
const QUIET_CHECKS = 5;

function setConnection(response: ServerResponse, value: 'close' | 'keep-alive'): void {
  if (!response.headersSent) response.setHeader('connection', value);
}

/** A stream does not end by itself, and a long-poll may take half a minute. */
function isWorthWaitingFor({ headersSent, writableEnded, req }: ServerResponse): boolean {
  return writableEnded || (!headersSent && !req.url?.startsWith('/v1/poll'));
}

/** Requests that have no `ServerResponse`. */
export type FastPathRequests = Pick<FastPath, 'closesAfterAnswers' | 'hasUnanswered' | 'timeOutUnanswered'>;

export class LastAnswers {
  readonly #fastPath: FastPathRequests | undefined;
  /** Answers that are not completely sent, by connection. */
  readonly #unanswered = new Map<Socket, Set<ServerResponse>>();
  #closesAfterAnswers = false;

  constructor(fastPath?: FastPathRequests) {
    this.#fastPath = fastPath;
  }

  onRequest({ socket }: IncomingMessage, response: ServerResponse): void {
    if (this.#closesAfterAnswers) {
      // a connection ends with the first answer that closes it, so the answers before this one must keep it open
      for (const earlier of this.#unanswered.get(socket) ?? []) setConnection(earlier, 'keep-alive');
      setConnection(response, 'close');
    }
    const unanswered = this.#unansweredOn(socket);
    unanswered.add(response);
    response.once('close', () => unanswered.delete(response));
  }

  #unansweredOn(socket: Socket): Set<ServerResponse> {
    const known = this.#unanswered.get(socket);
    if (known !== undefined) return known;
    const unanswered = new Set<ServerResponse>();
    this.#unanswered.set(socket, unanswered);
    // a response that waits for the one before it emits no `close` when its connection ends
    socket.once('close', () => this.#unanswered.delete(socket));
    return unanswered;
  }

  /** Whether the connection has a complete request whose answer is not completely sent. */
  owesAnswer(socket: Socket): boolean {
    return [...(this.#unanswered.get(socket) ?? [])].some(
      (response) => response.socket !== null && response.req.complete,
    );
  }

  /** From now on the last answer closes its connection, so that HTTP clients move to other nodes without an error. */
  closeAfterAnswers(): void {
    this.#closesAfterAnswers = true;
    if (this.#fastPath !== undefined) this.#fastPath.closesAfterAnswers = true;
    for (const unanswered of this.#unanswered.values()) {
      const last = [...unanswered].at(-1);
      if (last !== undefined) setConnection(last, 'close');
    }
  }

  get hasUnanswered(): boolean {
    return this.#responses.some(isWorthWaitingFor) || this.#fastPath?.hasUnanswered === true;
  }

  get #responses(): ServerResponse[] {
    return [...this.#unanswered.values()].flatMap((responses) => [...responses]);
  }

  /** Resolves when every request is answered. Those that take too long get an error that allows a retry at another node. */
  async allSent(timeoutMs: number = TIMEOUTS.lastAnswersMs): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    let quietChecks = 0;
    while (quietChecks < QUIET_CHECKS && performance.now() < deadline) {
      await pause(CHECK_INTERVAL_MS);
      quietChecks = this.hasUnanswered ? 0 : quietChecks + 1;
    }
    this.#fastPath?.timeOutUnanswered();
    for (const response of this.#responses) {
      // unlike `draining`, `timeout` tells the client that its request may have had its effect
      if (!response.headersSent)
        sendError(response, plainError(response.req.method === 'GET' ? 'draining' : 'timeout'));
    }
  }
}
