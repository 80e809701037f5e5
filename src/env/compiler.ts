/**
 * V8 flags tuned for a server, which must start quickly and then runs the same few functions for days. The flags apply
 * to all threads.
 */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * Raises V8's inlining budget, which by default is about a kilobyte of bytecode per function. With four times that, the
 * whole path of a command is compiled as one unit (bench/micro/micro-command.ts: GET of a hot key 168 -> 122 ns, INCR
 * 322 -> 290, LPUSH 522 -> 445); doubling it again gains nothing. A limit given on the Node.js command line takes
 * precedence.
 */
export function favourInlining(): void {
  if (process.execArgv.some((arg) => arg.startsWith('--max-inlined-bytecode-size'))) return;
  setFlagsFromString('--max-inlined-bytecode-size-cumulative=4000');
  setFlagsFromString('--max-inlined-bytecode-size=1000');
}

/**
 * Raises the initial size of V8's young generation from 1 MiB to 4 MiB. With 1 MiB, it is collected thirty times while
 * the threads load their modules. With 4 MiB, startup takes 9 % less CPU time; larger sizes gain nothing.
 */
export function enlargeYoungGeneration(): void {
  setFlagsFromString('--min-semi-space-size=4');
}

/**
 * Lets minor garbage collections free the buffers of large requests and replies. By default V8 starts a major one for
 * every few dozen MB of buffers, which was two thirds of the CPU time of 2 MB values over TLS.
 */
export function collectBuffersWhileYoung(): void {
  setFlagsFromString('--external-memory-accounted-in-global-limit');
}

/**
 * Runs a full "last resort" garbage collection on this thread. Other kinds of collection do not return the freed pages
 * to the OS.
 */
export function collectGarbage(): void {
  collector()({ type: 'major', execution: 'sync', flavor: 'last-resort' });
}

type Collector = (how?: object) => void;

let collect: Collector | undefined;

/**
 * Returns V8's `gc` function, taken from a new context that is created while --expose-gc is set. The flag is cleared
 * again, because the process may belong to an application that embeds the server.
 */
export function collector(): Collector {
  const ofNewContext = () => runInNewContext('globalThis.gc') as Collector | undefined;
  collect ??= ofNewContext();
  // Retry, because another thread may clear the process-wide flag before the context is created.
  for (let tries = 0; collect === undefined && tries < 100; tries++) {
    setFlagsFromString('--expose-gc');
    collect = ofNewContext();
    setFlagsFromString('--no-expose-gc');
  }
  // Fall back to a no-op: with --expose-gc-as, the function has a different name.
  return (collect ??= () => {});
}
