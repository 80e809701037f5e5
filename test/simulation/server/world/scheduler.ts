/**
 * Runs the event loops of all simulated threads in one real thread, on virtual time. A *task* is one callback of an
 * event loop, together with its microtasks. Tasks never overlap, and the seed decides their order.
 *
 *   events, by time ──► the thread's queue of ready tasks ──► the thread gets a turn ──► one task
 *
 * A thread that blocks (`block`) stays on the stack while the other threads run above it. So of two blocked threads,
 * the later one must continue first. Threads that run the same code share the state of its modules, such as the read
 * buffer, so while one of them is blocked in the middle of a task, an `isExclusive` thread keeps the others waiting.
 * Only the caller of `preempt` can let them run.
 */
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';

interface Event {
  readonly atMs: number;
  readonly order: number;
  run: (() => void) | null;
}

/** The speed of the simulated processors, in ms. */
export interface Pace {
  /** The cost of reading a clock. Without it, no time slice would end. */
  readonly clockReadMs: number;
  /** The longest usual delay before a thread with a ready task runs. */
  readonly wakeMs: number;
}

const MAX_READINGS_IN_TASK = 3_000_000;
const MAX_RUN_MS = 600_000;
const MAX_TASKS = 1_000_000;
/** Counts the tasks of all runs, for watchdog.ts. */
export const PROGRESS = new Int32Array(new SharedArrayBuffer(4));

/** Runs the pending `process.nextTick` callbacks and microtasks. It does nothing if called from a microtask. */
const runMicrotasks = (process as unknown as { _tickCallback(): void })._tickCallback;

/** The event loop of one thread. */
export class EventLoop {
  readonly name: string;
  hasEnded = false;
  /** The thread runs no task before this time: it waits for a disk, or its process is suspended. */
  busyUntilMs = 0;
  /** Returns an additional delay before each turn. */
  extraDelayMs = (): number => 0;
  /** Called after each task. */
  afterTask = (): void => {};
  /** Called with an exception or a rejection that a task has not handled. */
  onError: (error: unknown) => void;
  isExclusive = false;
  /** True if the thread may run while another is preempted in the middle of an operation. */
  takesNoLatch = false;
  tasks = 0;
  /** The time at which the running task began, or NaN between tasks. */
  taskBeganMs = Number.NaN;
  private earlierTasksMs = 0;
  private readonly scheduler: Scheduler;
  private readonly ready: (() => void)[] = [];
  private hasTurn = false;

  constructor(scheduler: Scheduler, name: string, onError: (error: unknown) => void) {
    this.scheduler = scheduler;
    this.name = name;
    this.onError = onError;
  }

  /** Queues a task behind those that are ready. */
  post(task: () => void): void {
    if (this.hasEnded) return;
    this.ready.push(task);
    this.requestTurn(true);
  }

  /** Queues a task after `ms`. Returns a function that cancels the task. */
  after(ms: number, task: () => void): () => void {
    let isCancelled = false;
    const event = this.scheduler.at(this.scheduler.nowMs + ms, () => this.post(() => isCancelled || task()));
    return () => {
      isCancelled = true;
      event.run = null;
    };
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  /** Returns the total duration of the thread's tasks. */
  activeMs(): number {
    return this.earlierTasksMs + (this.scheduler.readClock() - this.taskBeganMs || 0);
  }

  end(): void {
    this.hasEnded = true;
    this.ready.length = 0;
  }

  private requestTurn(wasIdle: boolean): void {
    if (this.hasTurn) return;
    this.hasTurn = true;
    const { scheduler } = this;
    scheduler.at(scheduler.nowMs + scheduler.drawDelayMs(wasIdle) + (wasIdle ? this.extraDelayMs() : 0), this.turn);
  }

  private readonly turn = (): void => {
    const { scheduler } = this;
    if (this.hasEnded) return;
    if (this.busyUntilMs > scheduler.nowMs) return void scheduler.at(this.busyUntilMs, this.turn);
    if (scheduler.heldTurns !== null && !scheduler.mayRun(this)) return void scheduler.heldTurns.push(this.turn);
    // `hasTurn` stays set while the task runs, so a blocked thread gets no second turn.
    this.tasks++;
    this.taskBeganMs = scheduler.nowMs;
    scheduler.runTask(this, this.ready.shift()!);
    this.earlierTasksMs += scheduler.nowMs - this.taskBeganMs;
    this.taskBeganMs = Number.NaN;
    this.hasTurn = false;
    if (this.ready.length > 0) this.requestTurn(false);
  };
}

export class Scheduler {
  nowMs = 0;
  tasks = 0;
  /** The number of the running task. While a thread is blocked, later tasks begin and end. */
  task = 0;
  blockedThreads = 0;
  /** The thread whose task is running. */
  current: EventLoop | null = null;
  /** The turns that wait for a blocked exclusive thread, or null if none is blocked. */
  heldTurns: (() => void)[] | null = null;
  /** Decides which threads run while `heldTurns` is not null. */
  mayRun = (_loop: EventLoop): boolean => true;
  isPreempted = false;
  /** True while the microtasks of a task run, also if they have blocked. */
  isInMicrotasks = false;
  /** Called on a thread that is about to block. */
  beforeBlock = (): void => {};
  /** Called in a task if the task or the run seems to be endless. It must throw. */
  onHang = (_text: string): void => {};
  readonly pace: Pace;
  private readonly choice: SeededChoice;
  /** A binary min-heap. */
  private readonly events: Event[] = [];
  private order = 0;
  private isStopped = false;
  private readingsInTask = 0;

  constructor(choice: SeededChoice, pace: Pace) {
    this.choice = choice;
    this.pace = pace;
  }

  /** Returns the time, after charging the cost of the reading. */
  readClock(): number {
    if (++this.readingsInTask > MAX_READINGS_IN_TASK) this.onHang('a task does not end');
    if (this.nowMs > MAX_RUN_MS) this.onHang('the run does not end');
    return (this.nowMs += this.pace.clockReadMs);
  }

  /** Calls `run` at a time, outside of any thread. */
  at(atMs: number, run: () => void): Event {
    const { events } = this;
    const event: Event = { atMs, order: this.order++, run };
    let index = events.length;
    for (let parent: number; index > 0 && precedes(event, events[(parent = (index - 1) >> 1)]); index = parent)
      events[index] = events[parent];
    events[index] = event;
    return event;
  }

  /** Draws the delay before a thread's next task. Now and then the thread loses its core for much longer. */
  drawDelayMs(wasIdle: boolean): number {
    const fraction = this.choice.fraction();
    if (fraction > 0.998) return this.pace.wakeMs * 50;
    return fraction * this.pace.wakeMs * (wasIdle ? 1 : 0.2);
  }

  /** Runs the threads until `stop` is called. It must not be called from a microtask. */
  run(): void {
    while (this.step());
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Blocks the current thread, and runs the others until `isOver` returns true or `ms` have passed. */
  block(ms: number, isOver: () => boolean): void {
    const loop = this.current!;
    const { mayRun } = this;
    this.beforeBlock();
    const endMs = this.nowMs + ms;
    if (ms !== Number.POSITIVE_INFINITY) this.at(endMs, () => {});
    // A thread that has synced a file continues when it has paid for that, even if nothing else happens then.
    if (loop.busyUntilMs > this.nowMs) this.at(loop.busyUntilMs, () => {});
    const waits = (): boolean => this.nowMs < loop.busyUntilMs || (this.nowMs < endMs && !isOver());
    if (loop.isExclusive) this.runOnly((other) => !other.isExclusive && mayRun(other), waits);
    else this.runOthers(waits);
  }

  /**
   * Takes the core from the current thread, which must be exclusive and may hold latches. A thread that waited in place
   * for such a latch would block above the holder forever, so by default only threads that take no latch run meanwhile.
   */
  preempt(ms: number, mayRun = (loop: EventLoop) => loop.takesNoLatch, isOver = () => false): void {
    const endMs = this.nowMs + ms;
    this.at(endMs, () => {});
    this.isPreempted = true;
    this.runOnly(mayRun, () => this.nowMs < endMs && !isOver());
    this.isPreempted = false;
  }

  /** Runs `work` as a part of the task of a thread that is lower on the stack. */
  runAs(loop: EventLoop, task: number, work: () => void): void {
    const [above, taskAbove] = [this.current, this.task];
    [this.current, this.task] = [loop, task];
    try {
      work();
    } finally {
      [this.current, this.task] = [above, taskAbove];
    }
  }

  private runOnly(mayRun: (loop: EventLoop) => boolean, waits: () => boolean): void {
    const outer = { heldTurns: this.heldTurns, mayRun: this.mayRun };
    this.heldTurns = [];
    this.mayRun = mayRun;
    this.runOthers(waits);
    for (const turn of this.heldTurns) this.at(this.nowMs, turn);
    Object.assign(this, outer);
  }

  private runOthers(waits: () => boolean): void {
    const loop = this.current!;
    // The thread may have changed shared memory, for which other threads wait.
    loop.afterTask();
    this.blockedThreads++;
    while (!loop.hasEnded && waits()) if (!this.step()) loop.end();
    this.blockedThreads--;
  }

  runTask(loop: EventLoop, task: () => void): void {
    const [below, taskBelow] = [this.current, this.task];
    this.current = loop;
    this.task = ++this.tasks;
    this.readingsInTask = 0;
    PROGRESS[0]++;
    try {
      if (this.tasks > MAX_TASKS) this.onHang(`the run does not end, and the thread ${loop.name} is busy`);
      task();
    } catch (error) {
      loop.onError(error);
    }
    const { isInMicrotasks } = this;
    this.isInMicrotasks = true;
    runMicrotasks();
    this.isInMicrotasks = isInMicrotasks;
    loop.afterTask();
    this.current = below;
    this.task = taskBelow;
  }

  private step(): boolean {
    const event = this.isStopped ? undefined : this.takeFirst();
    if (event === undefined) return false;
    if (event.run === null) return true;
    this.nowMs = Math.max(this.nowMs, event.atMs);
    event.run();
    return true;
  }

  private takeFirst(): Event | undefined {
    const { events } = this;
    const first = events[0];
    const last = events.pop();
    if (last === undefined || last === first) return first;
    let index = 0;
    for (let child = 1; child < events.length; index = child, child = 2 * index + 1) {
      if (child + 1 < events.length && precedes(events[child + 1], events[child])) child++;
      if (!precedes(events[child], last)) break;
      events[index] = events[child];
    }
    events[index] = last;
    return first;
  }
}

function precedes(a: Event, b: Event): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
