/**
 * Handles exceptions in the acceptor's handlers for client commands. If a handler that changes no data throws, the
 * client receives an error reply and the server keeps running.
 */

import { exceptionError, exceptionLogText } from '../../engine/api/errors.ts';
import type { AcceptorRequest, Requester } from '../../engine/api/session/acceptor-requests.ts';
import { ServerEndedError } from '../../env/host.ts';
import type { MessageHandlers } from '../threads/message-handlers.ts';
import type { FromWorker } from '../threads/thread-messages.ts';

/**
 * The core requests whose failure is recoverable. `reload` is excluded because it replaces the data, and `shutdown`
 * because a partially stopped server cannot serve clients.
 */
const CORE_REQUESTS = [
  'shuffle-clients',
  'pause',
  'abort-shutdown',
  'listen',
  'resize',
  'move-shard',
  'save',
  'users-changed',
] as const;

type Request = AcceptorRequest & Requester;

/**
 * Maps each kind of request whose handler may throw to a function that returns the number of replies that the client
 * expects.
 */
export type RecoverableRequests = {
  readonly [Kind in Request['kind']]?: (request: Extract<Request, { kind: Kind }>) => number;
};

/** The `RecoverableRequests` entry for a request with a single reply, which is the usual case. */
export const oneReply = (): number => 1;

export interface FailureDeps {
  /** Returns true if the acceptor holds a latch, which means that the handler failed in the middle of a change. */
  holdsLatch(): boolean;
  warn(text: string): void;
  /** Sends a reply (RESP in latin1) to the client that issued the request. */
  answer(request: Request, reply: string): void;
}

/**
 * Returns a copy of `handlers` in which the handlers of CORE_REQUESTS and `further` convert an exception into an error
 * reply. Such a handler must send its reply as its last step, or the client could receive two replies.
 */
export function withErrorReplies(
  handlers: MessageHandlers<FromWorker>,
  further: RecoverableRequests,
  deps: FailureDeps,
): MessageHandlers<FromWorker> {
  const guarded = { ...handlers };
  const recoverable: RecoverableRequests = {
    ...Object.fromEntries(CORE_REQUESTS.map((kind) => [kind, oneReply])),
    ...further,
  };
  for (const kind of Object.keys(recoverable) as Request['kind'][]) {
    const countReplies = recoverable[kind] as (request: Request) => number;
    const handle = handlers[kind] as (request: Request) => void | Promise<void>;
    guarded[kind] = async (request: Request) => {
      try {
        await handle(request);
      } catch (error) {
        if (error instanceof ServerEndedError || deps.holdsLatch()) throw error;
        deps.warn(exceptionLogText(kind, error));
        const reply = `-${exceptionError(kind, error).replace(/[^ -~]/g, ' ')}\r\n`;
        for (let i = countReplies(request); i > 0; i--) deps.answer(request, reply);
      }
    };
  }
  return guarded;
}
