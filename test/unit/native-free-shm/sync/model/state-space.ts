/**
 * An explicit-state model checker for three threads. It visits every state that some interleaving reaches, breadth
 * first, so a reported schedule is a shortest one. Memory is sequentially consistent.
 *
 * A step is *visible* if its word is used by several threads and is ever changed. Any other step commutes with those of
 * the other threads, so it is merged with the thread's previous step. The search learns which words are visible, and
 * begins again when it finds another one.
 */
import { findFairCycle } from './fair-cycles.ts';
import { Memories, type Memory, Numbering } from './memories.ts';
import { StateGraph, THREAD_COUNT } from './state-graph.ts';

/** An atomic action of a thread. */
export interface Step {
  readonly name: string;
  /** The word that decides whether the step is visible. */
  readonly address?: string;
  readonly isVisible?: true;
  /** Returns the result for the thread, or null if the thread is blocked. Throws if a property is violated. */
  apply(memory: Memory, thread: number): number | null;
}

/** Asks whether a deadline has passed. Both results, 0 and 1, are explored. */
export const TIME_OUT: Step = { name: 'time out?', apply: () => 0 };

export interface ThreadState {
  /** The next step, or null if the thread has finished. */
  readonly step: Step | null;
  readonly position: string;
  after(result: number): ThreadState;
}

export interface Model {
  readonly threads: readonly ThreadState[];
  /** The threads that must finish under every fair schedule. The others never do. */
  readonly finite: readonly number[];
  readonly initial: Readonly<Record<string, number>>;
  /** These throw if a property is violated. */
  checkWrite(address: string, old: number, value: number): void;
  checkEnd(memory: Memory): void;
}

const WALKS = 60;
const WALK_MOVES = 200;
const RESTART = Symbol('restart');

class Search {
  private readonly model: Model;
  private readonly memory: Memories;
  private readonly first: readonly number[];
  private readonly threadStates = new Numbering<ThreadState, ThreadState>();
  /** For each address, the set of threads that use it. */
  private readonly users = new Map<string, number>();
  private readonly changed = new Set<string>();
  private readonly visible = new Set<string>();
  /** By thread state and memory: the pairs of thread state and memory that can follow. */
  private moves: Map<number, number[]>[] = [];
  private graph = new StateGraph();

  constructor(model: Model) {
    this.model = model;
    this.memory = new Memories((address, old, value) => {
      model.checkWrite(address, old, value);
      this.changed.add(address);
    });
    for (const [address, value] of Object.entries(model.initial)) this.memory.set(address, value);
    this.changed.clear();
    this.first = [...model.threads.map((state) => this.threadStates.of(state, state)), this.memory.current];
  }

  run(): number {
    for (let seed = 1; seed <= WALKS; seed++) this.walk(seed);
    for (;;) {
      try {
        this.visitAll();
        break;
      } catch (thrown) {
        if (thrown !== RESTART) throw thrown;
      }
    }
    const starving = findFairCycle(this.graph, (state) => !this.isFinished(state));
    if (starving >= 0) throw this.violation('starvation: a fair schedule never ends', starving);
    return this.graph.size;
  }

  /** Follows one pseudo-random schedule. That finds most visible words, so the search rarely has to begin again. */
  private walk(seed: number): void {
    const parts = [...this.first];
    try {
      for (let i = 0, random = seed; i < WALK_MOVES; i++) {
        random = (Math.imul(random, 1_664_525) + 1_013_904_223) >>> 0;
        const thread = (random >>> 16) % THREAD_COUNT;
        const moves = this.movesOf(thread, parts[thread], parts[THREAD_COUNT]);
        if (moves.length === 0) continue;
        const at = 2 * ((random >>> 24) % (moves.length / 2));
        [parts[thread], parts[THREAD_COUNT]] = [moves[at], moves[at + 1]];
      }
    } catch {
      // Either a word has become visible, or the search will find the violation again, with a shorter schedule.
      this.moves = [];
    }
  }

  private visitAll(): void {
    const graph = (this.graph = new StateGraph());
    this.moves = [];
    graph.begin(this.first);
    for (let state = 0; state < graph.size; state++) {
      try {
        this.visit(state);
      } catch (thrown) {
        throw thrown === RESTART ? thrown : this.violation((thrown as Error).message, state);
      }
    }
  }

  private visit(state: number): void {
    const { graph } = this;
    const memory = graph.memoryOf(state);
    let canMove = false;
    for (let thread = 0; thread < THREAD_COUNT; thread++) {
      const moves = this.movesOf(thread, graph.threadOf(state, thread), memory);
      for (let i = 0; i < moves.length; i += 2) graph.addEdge(state, thread, moves[i], moves[i + 1]);
      canMove ||= moves.length > 0;
    }
    graph.endEdges(state);
    if (canMove) return;
    if (!this.isFinished(state)) throw new Error('deadlock or lost wake-up: all remaining threads sleep');
    this.memory.current = memory;
    this.model.checkEnd(this.memory);
  }

  private movesOf(thread: number, threadState: number, memory: number): number[] {
    const known = (this.moves[threadState] ??= new Map());
    let moves = known.get(memory);
    if (moves === undefined) {
      known.set(memory, (moves = []));
      const from = this.threadStates.values[threadState];
      this.memory.current = memory;
      if (from.step !== null) this.advance(thread, from, moves);
    }
    return moves;
  }

  /** Performs the next step of a thread and the invisible steps after it, and adds the outcomes to `moves`. */
  private advance(thread: number, from: ThreadState, moves: number[]): void {
    const { memory } = this;
    const step = from.step!;
    const outcomes = step === TIME_OUT ? [0, 1] : [step.apply(memory, thread)];
    if (step.address !== undefined) this.noteUse(step.address, thread);
    const { current } = memory;
    for (const result of outcomes) {
      if (result === null) return;
      const next = from.after(result);
      memory.current = current;
      if (this.isMerged(next)) this.advance(thread, next, moves);
      else moves.push(this.threadStates.of(next, next), current);
    }
  }

  private isMerged({ step }: ThreadState): boolean {
    return step !== null && !step.isVisible && !this.visible.has(step.address ?? '');
  }

  private noteUse(address: string, thread: number): void {
    if (this.visible.has(address)) return;
    const users = (this.users.get(address) ?? 0) | (1 << thread);
    this.users.set(address, users);
    if (users === 1 << thread || !this.changed.has(address)) return;
    this.visible.add(address);
    throw RESTART;
  }

  private stateOf(state: number, thread: number): ThreadState {
    return this.threadStates.values[this.graph.threadOf(state, thread)];
  }

  private isFinished(state: number): boolean {
    return this.model.finite.every((thread) => this.stateOf(state, thread).step === null);
  }

  private violation(message: string, last: number): Error {
    const line = (state: number, thread: number): string => {
      const { step, position } = this.stateOf(state, thread);
      return `  thread ${thread + 1}: ${step?.name ?? ''} (${position})`;
    };
    const schedule = this.graph.pathTo(last).map(({ state, thread }) => line(state, thread));
    const next = this.model.threads.map((_, thread) => line(last, thread));
    return new Error([message, 'schedule:', ...schedule, 'next steps:', ...next].join('\n'));
  }
}

/** Explores a model, and returns the number of its states. Throws if it violates a property, with the schedule. */
export function explore(model: Model): number {
  return new Search(model).run();
}
