/**
 * A worker in the acceptor's thread. Messages between the two are handed over as they are, in order, when the running
 * function has returned.
 */
import type { Host } from '../env/host.ts';
import { FEATURES } from '../features/list.ts';
import type { WorkerLink } from '../server/threads/supervisor.ts';
import type { AcceptorLink, FromWorker, ThreadStart, ToWorker } from '../server/threads/thread-messages.ts';
import { WorkerThread } from '../server/worker/worker-thread.ts';

function ignore(): void {}

/** Stands in for a worker thread. The first message starts the worker; the event `exit` never comes. */
export class LocalWorker implements WorkerLink {
  readonly isLocal = true;
  /** The worker, or null until the acceptor has sent its memory. */
  thread: WorkerThread | null = null;
  private readonly host: Host;
  /** The acceptor's listeners. */
  private onMessage: (message: FromWorker) => void = ignore;
  private onError: (error: unknown) => void = ignore;

  constructor(host: Host) {
    this.host = host;
  }

  postMessage(message: ThreadStart | ToWorker): void {
    if ('kind' in message) this.deliver(() => this.receive(message));
    else this.deliver(() => this.start(message));
  }

  on(event: 'message', listener: (message: FromWorker) => void): void;
  on(event: 'error', listener: (error: unknown) => void): void;
  on(event: 'exit', listener: (code: number) => void): void;
  on(event: 'message' | 'error' | 'exit', listener: (value: never) => void): void {
    if (event === 'message') this.onMessage = listener as typeof this.onMessage;
    if (event === 'error') this.onError = listener as typeof this.onError;
  }

  private receive: (message: ToWorker) => void = ignore;

  private start(memory: ThreadStart): void {
    const acceptor: AcceptorLink = {
      // The worker stands still until it has its claim, so that message cannot wait.
      postMessage: (message) =>
        message.kind === 'claim' ? this.onMessage(message) : this.deliver(() => this.onMessage(message)),
      on: (_, listener) => {
        this.receive = listener;
      },
    };
    // As when a thread dies, the acceptor writes the journals and then ends the server.
    const exit = (_: number, cause: string): never => {
      this.onError(new Error(cause));
      return this.host.exit(1, cause);
    };
    // While a script keeps the thread busy, the acceptor cannot send anything.
    const thread = new WorkerThread(FEATURES, { ...this.host, exit }, memory, acceptor, () => undefined);
    this.thread = thread;
    this.host.atExit(() => {
      thread.doorbell.close();
      thread.clients.dropAll();
    });
    this.host.watch(thread.run(acceptor));
  }

  private deliver(run: () => void): void {
    const guarded = this.host.guard(run, undefined);
    void Promise.resolve().then(guarded);
  }
}
