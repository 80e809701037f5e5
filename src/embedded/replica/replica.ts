/**
 * Implements `server.replica`, and is the interface through which the rest of src/embedded uses replicas. Each thread
 * that uses the server has its own Replica object.
 */
import type { MessagePort } from 'node:worker_threads';
import type { CommandRunner } from '../db/command-runner.ts';
import { type CodedError, skeinError } from '../errors.ts';
import type { SkeinServer } from '../program-api.ts';
import type { SharedClock } from '../shared-clock.ts';
import { Forwarder } from './forwarder.ts';
import { LinkView, type ReplicaMemory } from './link-view.ts';
import type { CatchUpOptions, ReplicaLag, ReplicaStatus, SkeinReplica } from './replica-api.ts';
import { isTimeout } from './replica-options.ts';
import { ReplicaRunner } from './replica-runner.ts';

/**
 * Returns the runner for a server's `Db`. For a server that is not a replica it returns `local` itself, which adds no
 * overhead.
 */
export function runnerFor(replica: Replica | null, local: CommandRunner): CommandRunner {
  return replica?.around(local) ?? local;
}

/**
 * Creates the Replica for a server on another thread, or returns null if `memory` is null. `lifeline` closes when the
 * server stops.
 */
export function attachedReplica(
  memory: ReplicaMemory | null,
  clock: SharedClock,
  lifeline: MessagePort,
): Replica | null {
  if (memory === null) return null;
  const replica = new Replica(memory, clock);
  lifeline.on('close', replica.end);
  return replica;
}

/**
 * Resolves when the server has completed its initial sync, or immediately if it is not a replica. If the sync fails,
 * closes the server and rejects with the reason.
 */
export async function awaitFirstSync(server: SkeinServer): Promise<void> {
  try {
    if (server.replica instanceof Replica) await server.replica.firstSync();
  } catch (error) {
    await server.close();
    // If the server itself failed, `closed` rejects with that cause instead.
    await server.closed;
    throw error;
  }
}

type EventName = 'up' | 'down' | 'failure';
/** Only the `failure` event passes an error. */
type Listener = (error: CodedError) => void;

/**
 * Implements SkeinReplica with a LinkView and a Forwarder of its own. Listeners run on the thread that has added them.
 */
export class Replica implements SkeinReplica {
  readonly #link: LinkView;
  readonly #master: Forwarder;
  #listeners: { event: EventName; listener: Listener; isOnce: boolean }[] = [];
  #isEmitting = false;

  constructor(memory: ReplicaMemory, clock: SharedClock) {
    this.#link = new LinkView(memory, clock);
    this.#master = new Forwarder(this.#link);
  }

  status(): ReplicaStatus {
    return this.#link.status();
  }

  async caughtUp({ timeout = this.#link.timeoutMs, signal }: CatchUpOptions = {}): Promise<ReplicaLag> {
    if (!isTimeout(timeout)) throw skeinError('SKEIN_OUT_OF_RANGE', 'The timeout must be between 1 ms and 24 days');
    return this.#master.caughtUp(timeout, signal);
  }

  on(event: EventName, listener: Listener): this {
    return this.#listen(event, listener, false);
  }

  once(event: EventName, listener: Listener): this {
    return this.#listen(event, listener, true);
  }

  off(event: EventName, listener: Listener): this {
    this.#listeners = this.#listeners.filter((one) => one.event !== event || one.listener !== listener);
    return this;
  }

  /** See LinkView.firstSync. */
  firstSync(): Promise<void> {
    return this.#link.firstSync();
  }

  /** Returns a runner that reads through `local`, and forwards writes to the master. */
  around(local: CommandRunner): CommandRunner {
    return new ReplicaRunner(local, this.#link, this.#master);
  }

  /** Must be called when the server has stopped. */
  readonly end = (): void => {
    this.#link.end();
    this.#master.end();
  };

  #listen(event: EventName, listener: Listener, isOnce: boolean): this {
    this.#listeners.push({ event, listener, isOnce });
    if (!this.#isEmitting) void this.#emitEvents();
    this.#isEmitting = true;
    return this;
  }

  async #emitEvents(): Promise<void> {
    const link = this.#link;
    const { news } = link;
    let { version, events: before } = news;
    let wasUp = link.name === 'up';
    while (!link.hasEnded) {
      await news.eventAfter(version);
      if (link.hasEnded) return;
      version = news.version;
      const { events } = news;
      const isUp = link.name === 'up';
      // The link may have disconnected and reconnected since the last check.
      const isNew = events.ups !== before.ups;
      const hasStopped = events.applyError !== '' && before.applyError === '';
      if (events.failures !== before.failures || hasStopped) this.#emitAlone('failure', link.lastError);
      if (wasUp && (!isUp || isNew)) this.#emitAlone('down');
      if (isUp && (!wasUp || isNew)) this.#emitAlone('up');
      wasUp = isUp;
      before = events;
    }
  }

  /**
   * Calls each listener in its own microtask. An exception becomes an unhandled rejection of the application, and does
   * not stop later events.
   */
  #emitAlone(event: EventName, error?: CodedError | null): void {
    for (const one of this.#listeners) if (one.event === event) void Promise.resolve(error!).then(one.listener);
    this.#listeners = this.#listeners.filter((one) => one.event !== event || !one.isOnce);
  }
}
