/**
 * Exceptions in the acceptor's handlers for commands. Those that change no data answer with an error, and the server
 * goes on.
 */

import { exceptionError, exceptionLogText } from '../../engine/api/errors.ts';
import type { AcceptorRequest, Asker } from '../../engine/api/session/acceptor-requests.ts';
import { ServerEndedError } from '../../env/host.ts';
import type { MessageHandlers } from '../threads/message-handlers.ts';
import type { FromWorker } from '../threads/thread-messages.ts';

/** `reload` is missing because it replaces the data, and `shutdown` because half a shutdown cannot serve. */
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

type Request = AcceptorRequest & Asker;

/**
 * The kinds of requests whose handlers may fail, each with a function that returns how many replies the client expects.
 */
export type RecoverableRequests = {
  readonly [Kind in Request['kind']]?: (request: Extract<Request, { kind: Kind }>) => number;
};

/** Most requests have a single reply. */
export const oneReply = (): number => 1;

export interface FailureDeps {
  /** Returns true if the acceptor holds a latch, which means that the handler has failed in the middle of a change. */
  holdsLatch(): boolean;
  warn(text: string): void;
  /** Sends a reply (RESP in latin1) to the client that has asked. */
  answer(request: Request, reply: string): void;
}

/**
 * Returns `handlers`, with those of CORE_REQUESTS and `further` wrapped so that an exception becomes an error reply.
 * These handlers must answer as their last step, or their client would get two replies.
 */
export function answeringFailures(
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
