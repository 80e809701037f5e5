/** Starts and stops the gateway thread (gateway-thread.ts), on the thread of the owner's server. */
import type { Worker } from 'node:worker_threads';
import type { Host } from '../../../env/host.ts';
import { newThread } from '../../../env/new-thread.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { createSlot } from '../../attach/link-memory.ts';
import { RingTransactions } from '../../attach/ring-transactions.ts';
import type { GatewayData } from './gateway-thread.ts';

export interface GatewayDeps extends Pick<GatewayData, 'location' | 'token'> {
  readonly host: Host;
  readonly worker: WorkerThread;
  /** The client name in CLIENT LIST. */
  readonly clientName: string;
  /** Returns false during shutdown, when new transactions must be left to the next owner. */
  mayBegin(): boolean;
}

/**
 * Manages the gateway thread. The thread is started on demand, restarted on demand after a failure, and stopped with
 * the host.
 */
export class Gateway {
  private readonly deps: GatewayDeps;
  private running: { thread: Worker; listening: Promise<void>; exited: Promise<void> } | null = null;

  constructor(deps: GatewayDeps) {
    this.deps = deps;
    deps.host.atExit(() => {
      this.running?.thread.ref();
      this.running?.thread.postMessage('close');
      return this.running?.exited;
    });
  }

  /** Resolves when the gateway accepts connections. Rejects if its thread or socket cannot be created. */
  async open(): Promise<void> {
    return (this.running ??= this.start()).listening;
  }

  private start(): NonNullable<Gateway['running']> {
    const { host, worker, location, token, clientName, mayBegin } = this.deps;
    const slot = createSlot(0);
    const workerData: GatewayData = { location, token, slot };
    const thread = newThread('gateway', { name: 'skein gateway', workerData, trackUnmanagedFds: false });
    const transactions = new RingTransactions(worker, slot, clientName, mayBegin);
    const listening = Promise.withResolvers<void>();
    const exited = Promise.withResolvers<void>();
    const whileRunning = host.guard((run: () => void) => {
      run();
      return true;
    }, false);
    thread.once('message', () => listening.resolve());
    thread.on('error', (error) => {
      listening.reject(error);
      whileRunning(() => worker.control.logAt('warning', `The transaction gateway thread failed: ${error}`));
    });
    thread.on('exit', () => {
      this.running = null;
      listening.reject(new Error('the gateway thread exited'));
      if (!whileRunning(() => transactions.close(true))) transactions.close(false);
      exited.resolve();
    });
    thread.unref();
    return { thread, listening: listening.promise, exited: exited.promise };
  }
}
