/**
 * The interface between the server and a script engine. The engine is replaceable; the server does not depend on Lua.
 * Each thread has one engine.
 *
 * Invariant 1: an engine stores no server data. A script changes data only through `ScriptHost.call`, and the variables
 *              of a library only after `ScriptHost.makeFinal`.
 * Invariant 2: after `call` has returned false, the running script makes no further `call`, even if it catches the
 *              error.
 */
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { StoredVariables } from './variable-log.ts';

/**
 * An opaque handle to a server command. Engines obtain it from `ScriptHost.find` and pass it back to `ScriptHost.call`.
 */
export type KnownCommand = object;

/** The server operations that are available to a script. */
export interface ScriptHost {
  /**
   * Runs a command on behalf of the script and writes the reply to `reply`, in protocol version `reply.resp`. The
   * arguments are in the engine's memory and are valid only until this method returns. Returns false if there is no
   * reply and the script must terminate immediately.
   */
  call(args: Args, reply: ReplyWriter, command?: KnownCommand | null): boolean;
  /**
   * Looks up the command named by the first argument, so that the engine can cache it for later calls. Returns null if
   * the command is unknown or has subcommands.
   */
  find(args: Args): KnownCommand | null;
  /**
   * Lets the thread serve other clients. Called about every millisecond while a script is computing; the implementation
   * must not use the engine. Returns false if the script must be terminated.
   */
  runsOn(): boolean;
  /**
   * Acquires the latches of all shards, and ensures that the script will not be restarted. Returns false if the script
   * must terminate immediately instead.
   */
  makeFinal(): boolean;
  /** Sets whether the AOF and the replicas get the next commands of the script (redis.set_repl). */
  selectSinks(toAof: boolean, toStream: boolean): void;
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
  /** The script was terminated because `ScriptHost.call` or `ScriptHost.makeFinal` returned false. */
  ended: 2,
  /** The script was stopped because `ScriptHost.runsOn` returned false. */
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
  /** Makes the library's functions callable. The library name and the function names must not already be in use. */
  install(name: string, variables: StoredVariables): void;
  discard(): void;
}

export interface ScriptEngine {
  /** Why the last run failed. */
  readonly failure: ScriptFailure;
  /** The error of the last run, if there was one. */
  readonly error: ScriptError;
  /** The limit on the total heap memory of compiled scripts. Libraries have a separate limit of the same size. */
  readonly maxCodeBytes: number;
  /** True while a script runs or a library is being loaded. Nothing can be compiled or run meanwhile. */
  readonly isRunning: boolean;
  monotonicMs(): number;
  /** Compiles a script under a name (its SHA1). Returns the bytes of heap that it takes, or the compiler's error. */
  define(name: string, source: Buffer): number | string;
  forgetScript(name: string): void;
  /**
   * Runs a script, writes its reply to `reply`, and returns an OUTCOME. KEYS are the `keys` arguments starting at index
   * `first`, and ARGV are all following arguments.
   */
  run(name: string, args: Args, first: number, keys: number, reply: ReplyWriter): number;
  /**
   * Compiles a library and runs its top-level code for at most `timeoutMs`. Returns the loaded library, or an error
   * message.
   */
  loadLibrary(code: Buffer, timeoutMs: number): LoadedLibrary | string;
  forgetLibrary(name: string): void;
  /** Returns true if an installed library must be loaded again before its next call. */
  needsReload(library: string): boolean;
  /** True if another thread has changed the variables of the running function's library since the call began. */
  readonly hasOldVariables: boolean;
  /**
   * Returns true if the variables of libraries leave too little of the heap for scripts. It is cheap, unless the heap
   * is nearly full.
   */
  retainsTooMuch(): boolean;
  /** Garbage-collects the libraries that were dropped after `retainsTooMuch` returned true. */
  collectLibraries(): void;
  /** Runs a function of a loaded library, as `run` does for a script. */
  callFunction(name: string, args: Args, first: number, keys: number, reply: ReplyWriter): number;
}
