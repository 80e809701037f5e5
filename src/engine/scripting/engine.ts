/**
 * The interface between the server and a script engine. The engine can be replaced; the server knows nothing about Lua.
 * Each thread has one engine.
 *
 * Invariant 1: an engine keeps no data of the server. A script changes data only through `ScriptHost.call`.
 * Invariant 2: after `call` has returned false, the running script makes no further `call`, even if it catches the
 *              error.
 */
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

/** A command of the server. Engines only hand it back. */
export type KnownCommand = object;

/** What a script can do in the server. */
export interface ScriptHost {
  /**
   * Runs a command of the script. The reply is written to `reply`, in protocol version `reply.resp`. The arguments are
   * in the engine's memory and valid until this returns. Returns false if there is no reply and the script must end at
   * once.
   */
  call(args: Args, reply: ReplyWriter, command?: KnownCommand | null): boolean;
  /**
   * Returns the command that the first argument names, for later calls with that name. Returns null if it is unknown or
   * has subcommands.
   */
  find(args: Args): KnownCommand | null;
  /**
   * Lets the thread serve other clients. It is called about every millisecond while a script computes, and must not use
   * the engine. Returns false if the script must end.
   */
  runsOn(): boolean;
  /** Sets whether replicas get the next commands of the script (redis.set_repl). */
  setReplicated(on: boolean): void;
  /** Writes a line to the log (redis.log). `level` goes from 0 (debug) to 3 (warning). */
  log(level: number, text: string): void;
  /** Returns whether the user may run this command, or null if it does not exist (redis.acl_check_cmd). */
  allows(args: Args): boolean | null;
}

/** How a script ended. */
export const OUTCOME = {
  /** The reply is written. */
  done: 0,
  /** The script failed, and `failure` says why. */
  failed: 1,
  /** `ScriptHost.call` ended it. */
  ended: 2,
  /** `ScriptHost.runsOn` stopped it. */
  stopped: 3,
} as const;

export interface ScriptFailure {
  /** The error, starting with its code (latin1). */
  text: string;
  /** The line of the script, or 0 if it is unknown. */
  line: number;
}

/** Describes the error that the script returned, or that ended it. */
export interface ScriptError {
  /** True if the error was the reply of a command, so `ScriptHost.call` has counted it in the statistics. */
  isCounted: boolean;
}

/** A function that a library has registered. */
export interface LibraryFunction {
  name: string;
  /** Its description, or null if it has none. */
  description: string | null;
  flags: string[];
}

/** A library whose code has run. The caller either installs or discards it. */
export interface LoadedLibrary {
  readonly functions: readonly LibraryFunction[];
  /** The heap memory that its code and its variables take. */
  readonly bytes: number;
  /**
   * Makes its functions callable. No other library may have this name, or a function with the same name as one of
   * these.
   */
  install(name: string): void;
  discard(): void;
}

export interface ScriptEngine {
  /** Why the last run failed. */
  readonly failure: ScriptFailure;
  /** The error of the last run, if there was one. */
  readonly error: ScriptError;
  /** The heap memory that compiled scripts may take together. Libraries may take as much again. */
  readonly maxCodeBytes: number;
  /** True while a script runs or a library is being loaded. Nothing can be compiled or run meanwhile. */
  readonly isRunning: boolean;
  monotonicMs(): number;
  /** Compiles a script under a name (its SHA1). Returns the bytes of heap that it takes, or the compiler's error. */
  define(name: string, source: Buffer): number | string;
  forgetScript(name: string): void;
  /**
   * Runs a script. KEYS are `keys` arguments from `first` on, ARGV all after them. Writes the reply to `reply`. Returns
   * an OUTCOME.
   */
  run(name: string, args: Args, first: number, keys: number, reply: ReplyWriter): number;
  /** Compiles a library and runs its code for at most `timeoutMs`. Returns it, or why it is refused. */
  loadLibrary(code: Buffer, timeoutMs: number): LoadedLibrary | string;
  forgetLibrary(name: string): void;
  /**
   * Returns true if the variables of libraries leave too little of the heap for scripts. It is cheap, unless the heap
   * is nearly full.
   */
  retainsTooMuch(): boolean;
  /** Frees the memory of forgotten libraries, after `retainsTooMuch`. */
  collectLibraries(): void;
  /** Runs a function of a loaded library, as `run` does for a script. */
  callFunction(name: string, args: Args, first: number, keys: number, reply: ReplyWriter): number;
}
