/**
 * Turns the program of a thread into an automaton. A thread is deterministic, except for the results of its *steps*:
 * its accesses to shared memory, and its questions whether a deadline has passed. To find the state that follows a
 * result, the program is run again from its start with the recorded results, and stopped at the next step. Two runs are
 * in the same state if their call stacks, live variables, intermediate results and object fields are equal, so a spin
 * loop is a cycle of the automaton.
 */
import type { Memory } from './memories.ts';
import { type Step, type ThreadState, TIME_OUT } from './state-space.ts';
import type { Tracer } from './traced-modules.ts';

/** One run of a program. The fields of `objects` are part of the thread's state. */
export interface Run {
  readonly objects: readonly object[];
  main(): void;
}

interface Frame {
  readonly self: unknown;
  position: string;
  values: unknown[];
  /** The results of the calls and steps of the current expression. */
  results: unknown[];
  returned: unknown;
}

/** Fields that only count for statistics. */
const STATISTICS = ['collisions'];
const THREADS = [0, 1, 2];
const STOP = Symbol('stop');
const FINISHED: ThreadState = { step: null, position: 'finished', after: () => FINISHED };

/** The tracer of the loaded code. It runs one thread at a time. */
export class Replay implements Tracer {
  private readonly names = new WeakMap<object, string>();
  private frames: Frame[] = [];
  private objects: readonly object[] = [];
  private results: readonly number[] = [];
  private used = 0;
  private stop: { step: Step; key: string; position: string } | null = null;

  readonly atomics = {
    load: (words: object, at: number) => this.access('load', words, at, (old) => old),
    store: (words: object, at: number, value: number) => this.write(`store ${value}`, words, at, () => value),
    exchange: (words: object, at: number, value: number) => this.access(`exchange ${value}`, words, at, () => value),
    add: (words: object, at: number, value: number) => this.access(`add ${value}`, words, at, (old) => old + value),
    sub: (words: object, at: number, value: number) => this.access(`sub ${value}`, words, at, (old) => old - value),
    or: (words: object, at: number, value: number) => this.access(`or ${value}`, words, at, (old) => old | value),
    and: (words: object, at: number, value: number) => this.access(`and ${value}`, words, at, (old) => old & value),
    compareExchange: (words: object, at: number, expected: number, value: number) =>
      this.access(`compareExchange ${expected} ${value}`, words, at, (old) => (old === expected ? value : old)),
    wait: (words: object, at: number, expected: number) => this.wait(this.addressOf(words, at), expected),
    notify: (words: object, at: number) => this.notify(this.addressOf(words, at)),
    pause() {},
  };

  /** Returns shared words whose addresses are `name[index]`. A plain access is a step, just like an atomic one. */
  words(name: string): Int32Array {
    const words: object = new Proxy(
      {},
      {
        get: (_, key) => (key === 'length' ? Number.POSITIVE_INFINITY : this.atomics.load(words, Number(key))),
        set: (_, key, value) => this.atomics.store(words, Number(key), value) === 0,
      },
    );
    this.names.set(words, name);
    return words as Int32Array;
  }

  /** Returns the first state of a thread. `create` must return new objects each time. */
  automaton(create: () => Run): ThreadState {
    const states = new Map<string, ThreadState>();
    const stateAfter = (results: readonly number[]): ThreadState => {
      const stop = this.run(create, results);
      if (stop === null) return FINISHED;
      const successors = new Map<number, ThreadState>();
      const after = (result: number): ThreadState => {
        if (!successors.has(result)) successors.set(result, stateAfter([...results, result]));
        return successors.get(result)!;
      };
      if (!states.has(stop.key)) states.set(stop.key, { step: stop.step, position: stop.position, after });
      return states.get(stop.key)!;
    };
    return stateAfter([]);
  }

  /** Returns the recorded result of a step, or stops the run if there is none. */
  perform(step: Step): number {
    if (this.used < this.results.length) {
      this.frames.at(-1)!.results.push(this.results[this.used]);
      return this.results[this.used++];
    }
    const stack = this.frames.map(({ self, position, values, results }) => [self, position, values, results]);
    const fields = this.objects.map((object) =>
      Object.entries(object).map(([name, value]) => (STATISTICS.includes(name) ? 0 : value)),
    );
    const position = this.frames.map((frame) => frame.position).join(' ');
    this.stop = { step, position, key: this.describe([step.name, stack, fields]) };
    throw STOP;
  }

  enter(self: unknown): void {
    this.frames.push({ self, position: '', values: [], results: [], returned: undefined });
  }

  at(position: string, values: unknown[]): void {
    const frame = this.frames[this.frames.length - 1];
    frame.position = position;
    frame.values = values;
    frame.results = [];
  }

  returns(value: unknown): unknown {
    return (this.frames.at(-1)!.returned = value);
  }

  leave(): void {
    const { returned } = this.frames.pop()!;
    this.frames.at(-1)?.results.push(returned);
  }

  isBefore(deadlineMs: number): boolean {
    return deadlineMs === Number.POSITIVE_INFINITY || this.perform(TIME_OUT) === 0;
  }

  private run(create: () => Run, results: readonly number[]): Replay['stop'] {
    const { objects, main } = create();
    this.frames = [];
    this.objects = objects;
    this.results = results;
    this.used = 0;
    try {
      main();
      return null;
    } catch (thrown) {
      if (thrown !== STOP) throw thrown;
      return this.stop;
    }
  }

  /** Objects other than `objects` and arrays must be constant. */
  private describe(value: unknown): string {
    if (typeof value === 'function') return value.name;
    if (typeof value !== 'object' || value === null) return String(value);
    if (!Array.isArray(value) && !ArrayBuffer.isView(value)) return `#${this.objects.indexOf(value)}`;
    let text = '[';
    for (const element of value as unknown[]) text += `${this.describe(element)},`;
    return `${text}]`;
  }

  private addressOf(words: object, at: number): string {
    return `${this.names.get(words)}[${at}]`;
  }

  /** Performs a read-modify-write operation, and returns the old value. */
  private access(name: string, words: object, at: number, change: (old: number) => number): number {
    const address = this.addressOf(words, at);
    const apply = (memory: Memory): number => {
      const old = memory.get(address);
      memory.set(address, change(old) | 0);
      return old;
    };
    return this.perform({ name: `${address} ${name}`, address, apply });
  }

  private write(name: string, words: object, at: number, change: () => number): number {
    const address = this.addressOf(words, at);
    return this.perform({ name: `${address} ${name}`, address, apply: (memory) => memory.set(address, change()) });
  }

  /** A futex wait. It has no timeout and no spurious wake-up, because either would hide a lost wake-up. */
  private wait(address: string, expected: number): string {
    const sleep = (memory: Memory, thread: number): number => {
      if (memory.get(address) !== expected) return 0;
      memory.set(`${thread} sleeps on ${address}`, 1);
      return 1;
    };
    if (this.perform({ name: `${address} wait ${expected}`, address, isVisible: true, apply: sleep }) === 0)
      return 'not-equal';
    const wake = (memory: Memory, thread: number) => (memory.get(`${thread} sleeps on ${address}`) === 0 ? 0 : null);
    this.perform({ name: `${address} sleep`, isVisible: true, apply: wake });
    return 'ok';
  }

  private notify(address: string): void {
    const apply = (memory: Memory): number => {
      for (const thread of THREADS) memory.set(`${thread} sleeps on ${address}`, 0);
      return 0;
    };
    this.perform({ name: `${address} notify`, isVisible: true, apply });
  }
}
