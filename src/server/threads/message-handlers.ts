/** Dispatches messages between threads by their kind. */
import type { Host } from '../../env/host.ts';

/** A handler for each kind of message; TypeScript reports a missing one. */
export type MessageHandlers<M extends { kind: string }> = {
  [K in M['kind']]: (message: Extract<M, { kind: K }>) => void | Promise<void>;
};

/**
 * Calls the handler for the message's kind. If the handler returns a promise, passes it to `host.watch`, which handles
 * a rejection.
 */
export function handleMessage<M extends { kind: string }>(
  handlers: MessageHandlers<M>,
  message: M,
  host: Pick<Host, 'watch'>,
): void {
  const work = (handlers[message.kind as M['kind']] as (message: M) => void | Promise<void>)(message);
  if (work !== undefined) host.watch(work);
}

/** The no-op handler for a response that the acceptor awaits with `Supervisor.next`. */
export function awaitedElsewhere(): void {}
