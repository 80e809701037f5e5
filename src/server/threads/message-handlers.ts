/** Dispatches messages between threads by their kind. */
import type { Host } from '../../env/host.ts';

/** A handler for each kind of message; TypeScript reports a missing one. */
export type MessageHandlers<M extends { kind: string }> = {
  [K in M['kind']]: (message: Extract<M, { kind: K }>) => void | Promise<void>;
};

/** Calls the handler for the message's kind. If it returns a promise, the host watches that for failure. */
export function handleMessage<M extends { kind: string }>(
  handlers: MessageHandlers<M>,
  message: M,
  host: Pick<Host, 'watch'>,
): void {
  const work = (handlers[message.kind as M['kind']] as (message: M) => void | Promise<void>)(message);
  if (work !== undefined) host.watch(work);
}

/** The handler of an answer for which the acceptor waits with `Supervisor.next`. */
export function awaitedElsewhere(): void {}
