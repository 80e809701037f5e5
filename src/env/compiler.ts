/**
 * V8 flags for a server, which starts quickly and then runs the same few functions for days. They hold for all threads.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * V8 stops inlining when a function has about a kilobyte of bytecode. Four times as much compiles the whole path of a
 * command into one piece of machine code (bench/micro/micro-command.ts: GET of a hot key 168 -> 122 ns, INCR 322 ->
 * 290, LPUSH 522 -> 445); twice that gains nothing more. A limit on the command line of Node.js stands.
 */
export function favourInlining(): void {
  if (process.execArgv.some((arg) => arg.startsWith('--max-inlined-bytecode-size'))) return;
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=4000');
  setFlagsFromString('--max-inlined-bytecode-size=1000');
}

/**
 * V8 starts with 1 MiB for young objects and collects garbage each time it is full: thirty times while the threads load
 * their modules. With 4 MiB a start takes 9 % less CPU; more gains nothing.
 */
export function enlargeYoungGeneration(): void {
  setFlagsFromString('--min-semi-space-size=4');
}

/** Collects all garbage of this thread. Other kinds of collection keep the freed pages. */
export function collectGarbage(): void {
  collector()({ type: 'major', execution: 'sync', flavor: 'last-resort' });
}

type Collector = (how?: object) => void;

let collect: Collector | undefined;

/**
 * Returns V8's function `gc`. New contexts have it while a flag is set. The process may belong to another program, so
 * the flag is cleared again.
 */
export function collector(): Collector {
  const ofNewContext = () => runInNewContext('globalThis.gc') as Collector | undefined;
  collect ??= ofNewContext();
  // Another thread may clear the flag in between.
  for (let tries = 0; collect === undefined && tries < 100; tries++) {
    setFlagsFromString('--expose-gc');
    collect = ofNewContext();
    setFlagsFromString('--no-expose-gc');
  }
  // With --expose-gc-as it has another name.
  return (collect ??= () => {});
}
