/** Exceptions in the acceptor's handlers for commands. Those that change no data answer with an error, and the server goes on. */
import { exceptionError } from '../../engine/api/errors.ts';
import { ServerEndedError } from '../../env/host.ts';
import type { MessageHandlers } from '../threads/message-handlers.ts';
import type { FromWorker } from '../threads/thread-messages.ts';

/** `reload` is missing because it replaces the data, and `shutdown` because half a shutdown cannot serve. */
const RECOVERABLE = [
  ...(['shuffle-clients', 'pause', 'abort-shutdown', 'listen', 'resize', 'move-shard', 'save'] as const),
  ...(['failover', 'raft', 'cluster', 'slot-migration', 'users-changed'] as const),
];

type Request = Extract<FromWorker, { kind: (typeof RECOVERABLE)[number] }>;

export interface FailureParts {
  /** True if the acceptor holds a latch: then the handler has failed in the middle of a change. */
  holdsLatch(): boolean;
  warn(text: string): void;
  /** Sends a reply (RESP in latin1) to the client that has asked. */
  answer(request: Request, reply: string): void;
}

/** Returns `handlers`, with those of RECOVERABLE guarded. These must answer as their last step, or their client would get two replies. */
export function answeringFailures(
  handlers: MessageHandlers<FromWorker>,
  parts: FailureParts,
): MessageHandlers<FromWorker> {
  const guarded = { ...handlers };
  for (const kind of RECOVERABLE) {
    const handle = handlers[kind] as (request: Request) => void | Promise<void>;
    guarded[kind] = async (request: Request) => {
      try {
        await handle(request);
      } catch (error) {
        if (error instanceof ServerEndedError || parts.holdsLatch()) throw error;
        parts.warn(`Internal error in ${kind}: ${error instanceof Error ? error.stack : error}`);
        const reply = `-${exceptionError(kind, error).replace(/[^ -~]/g, ' ')}\r\n`;
        const commands = request.kind === 'cluster' ? request.orders.length : 1;
        for (let i = 0; i < commands; i++) parts.answer(request, reply);
      }
    };
  }
  return guarded;
}
