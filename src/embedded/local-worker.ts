/**
 * Runs a worker on the acceptor's own thread. Messages between the acceptor and the worker are passed by reference, in
 * order, in a microtask.
 */
import type { Host } from '../env/host.ts';
import { FEATURES } from '../features/list.ts';
import type { WorkerLink } from '../server/threads/supervisor.ts';
import type { AcceptorLink, FromWorker, ThreadStart, ToWorker } from '../server/threads/thread-messages.ts';
import { WorkerThread } from '../server/worker/worker-thread.ts';

function ignore(): void {}

/**
 * Emulates a worker thread for the acceptor. The first message starts the worker. The 'exit' event is never emitted.
 */
export class LocalWorker implements WorkerLink {
  readonly isLocal = true;
  /** The worker, or null until the acceptor has sent the start message with the shared memory. */
  thread: WorkerThread | null = null;
  private readonly host: Host;
  private readonly generatedPasswords: readonly string[];
  /** The acceptor's listeners. */
  private onMessage: (message: FromWorker) => void = ignore;
  private onError: (error: unknown) => void = ignore;

  constructor(host: Host, generatedPasswords: readonly string[]) {
    this.host = host;
    this.generatedPasswords = generatedPasswords;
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
      // Deliver a `claim` message synchronously, because the worker blocks until the claim is granted.
      postMessage: (message) =>
        message.kind === 'claim' ? this.onMessage(message) : this.deliver(() => this.onMessage(message)),
      on: (_, listener) => {
        this.receive = listener;
      },
    };
    // Report a worker's exit like the crash of a thread: the acceptor writes the journals and then stops the server.
    const exit = (_: number, cause: string): never => {
      this.onError(new Error(cause));
      return this.host.exit(1, cause);
    };
    // The last argument polls for messages during a long script. It finds none, because the acceptor shares this thread
    // and cannot send any meanwhile.
    const thread = new WorkerThread(FEATURES, { ...this.host, exit }, memory, acceptor, () => undefined);
    thread.server.users.generatedPasswords = this.generatedPasswords;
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
