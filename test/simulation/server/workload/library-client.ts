/** An application that uses the library's `db` on the thread of the server's first worker, beside the clients. */
import { PipeSocket } from '../../../../src/embedded/adapters/pipe-socket.ts';
import { createDb } from '../../../../src/embedded/db/create-db.ts';
import { LocalRunner } from '../../../../src/embedded/db/local-runner.ts';
import type { EmbeddedHost } from '../../../../src/embedded/embedded-host.ts';
import { ServerEndedError } from '../../../../src/env/host.ts';
import { isAllocationFailure } from '../../../../src/env/thrown.ts';
import type { WorkerThread } from '../../../../src/server/worker/worker-thread.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { type Request, shown, shownCommands } from '../history.ts';
import type { Unit } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';

type Db = ReturnType<typeof createDb>;

const ROLL_BACK = new Error('the application has rolled the transaction back');
const ABORT = new Error('the application has aborted the call');

/** For each worker with a `db`, a function that returns true while the task of another thread runs. */
const IS_AWAY = new WeakMap<WorkerThread, () => boolean>();

// All threads share one microtask queue, so the microtasks of a worker that is stopped or blocked run after the task of
// another thread. Their requests must not reach the worker in the middle of its command.
const { receive } = PipeSocket.prototype;
PipeSocket.prototype.receive = function (this: PipeSocket, message) {
  if (IS_AWAY.get(this['worker'])?.()) this['defer'](message);
  else receive.call(this, message);
};

export class LibraryClient {
  private readonly run: Run;
  private readonly dbs = new WeakMap<Life, Db>();
  private readonly unanswered = new Map<Request, Life>();

  constructor(run: Run) {
    this.run = run;
  }

  /** The calls that have not settled, and whose process still runs. */
  get waiting(): Request[] {
    return [...this.unanswered].filter(([, life]) => life.ending === null).map(([request]) => request);
  }

  /** Runs the lines of a unit: one as a call, and several as a transaction, which throws at its end if `rollsBack`. */
  call(life: Life, unit: Unit, rollsBack: boolean): void {
    const { history, scheduler } = this.run;
    this.submit(life, unit, (lines, answer) => {
      const beganMs = scheduler.nowMs;
      const reply = this.attempt(this.dbOf(life), lines, rollsBack);
      if (reply.includes('the server has been busy')) {
        history.reach('a synchronous call gives up waiting');
        history.delays.push([beganMs, scheduler.nowMs]);
      }
      answer(reply);
    });
  }

  /** Runs a command through `db.async`. A call that rejects with the reason of its signal must have had no effect. */
  callAsync(life: Life, unit: Unit, abortsAfterMs: number | null): void {
    const {
      history: { events },
      scheduler,
    } = this.run;
    this.submit(life, unit, ([[name, ...words]], answer) => {
      const controller = new AbortController();
      const { async } = this.dbOf(life);
      if (abortsAfterMs !== null) scheduler.current!.after(abortsAfterMs, () => controller.abort(ABORT));
      const target = abortsAfterMs === null ? async : async.withSignal(controller.signal);
      const fail = (error: Error & { code?: string }): void => {
        this.rejectDefect(error);
        const mayBeDisconnected = life.hadSystemError || life.isStopping || events.has('CLIENT KILL');
        if (error === ABORT) answer(mayBeDisconnected ? '-UNKNOWN' : '-EXECABORT the call was aborted');
        else answer(error.code?.startsWith('SKEIN_') ? `-UNKNOWN ${error.message}` : `-${error.message}`);
      };
      target.call(name, ...words.map((word) => Buffer.from(word, 'latin1'))).then(() => answer('+OK'), fail);
    });
  }

  /** Calls `start` on the worker's thread, with the spelled lines and a function that records the outcome. */
  private submit(life: Life, unit: Unit, start: (lines: Words[], answer: (reply: string) => void) => void): void {
    const { history, probe, scheduler } = this.run;
    life.workers[0]?.host.soon(() => {
      // A call may wait for any other thread, so none may be blocked below it.
      if (!life.isReady || life.isStopping || scheduler.blockedThreads > 0) return;
      // The results are JavaScript values, so there is no reply to compare with the twin's.
      const request = history.addRequest('library', { ...unit, resultAt: 0, hasOwnRules: true }, 0, 3);
      const lines = unit.lines.map((line, index) => [probe.spell(request, index, line), ...line.slice(1)]);
      if (lines.some(([name]) => name === null)) return;
      history.note(
        'library',
        () => `calls #${request.id} at ${life.server.name}: ${shownCommands(unit.lines)}`,
        'data',
      );
      this.unanswered.set(request, life);
      start(lines as Words[], (reply) => {
        this.unanswered.delete(request);
        if (life.ending !== null) return;
        history.note('library', `gets for #${request.id}: ${shown(reply, 200)}`, 'data');
        const answer: Partial<Request> = { answeredSeq: history.nextSeq(), answeredMs: scheduler.nowMs };
        Object.assign(request, answer, { replies: [Buffer.from(reply)] });
      });
    });
  }

  /** Returns the outcome in the form of a reply. */
  private attempt(db: Db, lines: readonly Words[], rollsBack: boolean): string {
    const call = (target: Pick<Db, 'call'>, [name, ...words]: Words) =>
      target.call(name, ...words.map((word) => Buffer.from(word, 'latin1')));
    try {
      if (lines.length === 1) call(db, lines[0]);
      else
        db.transaction((transaction) => {
          for (const words of lines) call(transaction, words);
          if (rollsBack) throw ROLL_BACK;
        });
      return '+OK';
    } catch (error) {
      if (error instanceof ServerEndedError) throw error;
      this.rejectDefect(error);
      const { message, code } = error as Error & { code?: string };
      if (code === 'SKEIN_CONNECTION_CLOSED') return `-UNKNOWN ${message}`;
      // A transaction whose callback throws has changed nothing.
      return lines.length === 1 || /^(UNSAVED|UNKNOWN)/.test(message) ? `-${message}` : `-EXECABORT ${message}`;
    }
  }

  /** The errors of JavaScript itself are never an outcome of a call, except for a lack of memory. */
  private rejectDefect(error: unknown): void {
    if ([TypeError, RangeError, ReferenceError].some((kind) => error instanceof kind) && !isAllocationFailure(error))
      this.run.history.fail('library', String((error as Error).stack));
  }

  /** Returns the `db` of a process. It must be called on the thread of the first worker. */
  private dbOf(life: Life): Db {
    if (!this.dbs.has(life)) {
      const [worker] = life.workers;
      const { scheduler } = this.run;
      const loop = scheduler.current;
      IS_AWAY.set(worker, () => scheduler.current !== loop);
      const fail = (error: unknown): never => worker.control.die(error);
      const host = { ...worker.host, hasEnded: false, fail } as unknown as EmbeddedHost;
      this.dbs.set(life, createDb(new LocalRunner(worker, life.acceptor!, host)));
    }
    return this.dbs.get(life)!;
  }
}
