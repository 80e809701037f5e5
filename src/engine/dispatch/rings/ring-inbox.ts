/** Receives the messages of the other workers, and passes each to the component for its kind (ring-messages.ts). */

import type { ServerContext } from '../../api/session/session.ts';
import type { Transactions } from '../atomic/transactions.ts';
import type { CallStatistics } from '../call-statistics.ts';
import type { Executor } from '../executor.ts';
import { decodeServed, MESSAGE, type Served } from './ring-messages.ts';
import type { RingTransport } from './ring-transport.ts';
import { RunServer } from './run-server.ts';

export interface RingInboxDeps {
  server: ServerContext;
  calls: CallStatistics;
  transactions: Transactions;
  transport: RingTransport;
  executor: Executor;
  /** Creates another executor for this thread, with its own context. */
  newExecutor: () => Executor;
  onResult: (ring: Buffer, start: number) => void;
}

/** One worker's incoming messages. */
export class RingInbox {
  /** The SERVED messages that have been received. They must not be handled in the middle of a batch. */
  readonly served: Served[] = [];
  private readonly deps: RingInboxDeps;
  /** Created for the first run, because only `cross-shard ring` sends any. */
  private runServer: RunServer | null = null;

  constructor(deps: RingInboxDeps) {
    this.deps = deps;
  }

  /** Reads the rings. It may be called between the runs of a sorted batch, and while the batch waits for a ticket. */
  readonly receive = (): void => this.deps.transport.receive(this.onMessage);

  private readonly onMessage = (kind: number, ring: Buffer, start: number, end: number): void => {
    const { deps } = this;
    if (kind === MESSAGE.run) this.onRun(ring, start, end);
    else if (kind === MESSAGE.result) deps.onResult(ring, start);
    else {
      this.served.push(decodeServed(deps.transport.worker, ring, start, end));
      deps.transport.pollAgain();
    }
  };

  /** Executes a run if this worker can do so now. Otherwise the sender takes the run back. */
  private onRun(ring: Buffer, start: number, end: number): void {
    const { server, executor, transport, newExecutor } = this.deps;
    // The run must see the sender's settings, but applying new settings can acquire latches.
    if (server.settings.needsRefresh || executor.ctx.inScript || executor.latched.shards.count > 0) return;
    // The sender would have kept program order if it had seen that keyspace events are enabled.
    if (executor.ctx.settings.eventBits !== 0) return;
    this.runServer ??= new RunServer({ ...this.deps, executor: newExecutor(), main: executor.ctx });
    this.runServer.onRun(transport.sender, ring, start, end);
  }
}
