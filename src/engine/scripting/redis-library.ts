/** The table `redis` that scripts see. */

import { createHash } from 'node:crypto';
import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import { hasStack } from '../../../native-free-shm/stack-check.ts';
import { VALKEY_VERSION } from '../../config/version.ts';
import { allocate, detachedText, joinedText, run, SCRIPT_ENDED, spend } from '../../lua/runtime/limits.ts';
import { LuaError, runningLine } from '../../lua/runtime/lua-errors.ts';
import { type LuaFunction, type LuaValue, NO_RESULTS } from '../../lua/runtime/lua-values.ts';
import { argumentText, numberOf, textOfNumber } from '../../lua/runtime/number-texts.ts';
import { LuaTable } from '../../lua/runtime/table.ts';
import { Args } from '../../resp/args.ts';
import { MINUS } from '../../resp/ascii.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { putText } from './byte-texts.ts';
import { CommandValues } from './command-values.ts';
import type { KnownCommand, ScriptHost } from './engine.ts';

const BAD_ARGUMENT = 'ERR Lua redis lib command arguments must be strings or integers';
const NO_ARGUMENT = 'ERR Please specify at least one argument for this redis lib call';
const WRONG_ARGUMENTS = 'ERR wrong number or type of arguments';
const NO_COMMAND = 'ERR Invalid command passed to redis.acl_check_cmd()';
const BAD_FLAGS = 'ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.';
const FIRST_BYTES = 16 * 1024;
/** An argument buffer larger than this is freed when the script finishes. */
const KEPT_BYTES = 1024 * 1024;
/** The size limit of the command name cache, needed because scripts can spell a name in many ways (GET, Get, gEt …). */
const MAX_NAMES = 1000;
/**
 * The cost of a command in the Lua runtime's execution steps: COMMAND_STEPS, plus one for each BYTES_PER_STEP bytes of
 * its reply.
 */
const COMMAND_STEPS = 50;
const BYTES_PER_STEP = 16;
/** The length at which redis.log messages are truncated, as in Redis. */
const MAX_LOG_LENGTH = 1023;
/** The number of log levels: debug, verbose, notice and warning. */
const LOG_LEVELS = 4;

/** The field that marks an error table whose error has already been counted in the error statistics. */
export const IS_COUNTED = 'ignore_error_stats_update';

/**
 * Implements the Lua table `redis` in two variants, one for running scripts and one for loading libraries, and forwards
 * command calls to the host.
 */
export class RedisLibrary {
  /** The protocol version that redis.setresp has set. */
  resp: 2 | 3 = 2;
  /** The source line at which the server terminated the script. */
  endLine = 0;
  /** The table that scripts and functions see. */
  readonly table: LuaTable;
  /** The table that the code of a library sees while it is loaded. */
  readonly loadTable: LuaTable;
  private readonly host: ScriptHost;
  /** The known commands, by name as scripts spell it. */
  private readonly commands = new Map<string, KnownCommand>();
  private readonly values = new CommandValues();
  private readonly replies = new ReplyWriter(FIRST_BYTES);
  private readonly args = new Args();
  private buf = Buffer.allocUnsafeSlow(FIRST_BYTES);

  /** `register` is redis.register_function. */
  constructor(host: ScriptHost, version: string, register: LuaFunction) {
    this.host = host;
    const common = { ...this.commonFunctions(), ...constants(version) };
    this.table = LuaTable.of({ ...common, ...this.scriptFunctions(), ...REPLICATION });
    this.loadTable = LuaTable.of({ ...common, register_function: register });
  }

  // ---- commands

  /**
   * Runs a command and returns its reply as a Lua value; an error reply becomes an error table. If `needsValue` is
   * false, only errors are converted, and any other reply yields undefined.
   */
  private run(values: readonly LuaValue[], needsValue: boolean): LuaValue {
    if (values.length === 0) return errorTable(NO_ARGUMENT);
    if (!this.takeArguments(values)) return errorTable(BAD_ARGUMENT);
    const { replies, args } = this;
    replies.resp = this.resp;
    const mark = replies.mark();
    replies.max = mark + run.maxHeapBytes;
    if (!hasStack()) throw new LuaError('stack overflow', 1);
    run.isInServer = true;
    const isAnswered = this.host.call(args, replies, this.commandOf(values[0] as string));
    run.isInServer = false;
    if (!isAnswered) {
      this.endLine = runningLine();
      throw SCRIPT_ENDED;
    }
    const isError = replies.buf[mark] === MINUS;
    const { buf, pos, isTruncated: isCut } = replies;
    // Rewind the writer before converting the reply, because the conversion can throw. The bytes remain valid until the
    // next command.
    replies.rewind(mark);
    if (isCut && (needsValue || isError)) throw new LuaError('not enough memory');
    const value = needsValue || isError ? this.values.read(buf, mark) : undefined;
    if (isError) (value as LuaTable).set(IS_COUNTED, true);
    spend(COMMAND_STEPS + Math.floor((pos - mark) / BYTES_PER_STEP));
    return value;
  }

  /** Frees large buffers. Called when a script finishes. */
  releaseBuffers(): void {
    if (this.buf.length > KEPT_BYTES) this.args.buf = this.buf = Buffer.allocUnsafeSlow(FIRST_BYTES);
    this.replies.rewind(0);
    this.values.release();
  }

  private commandOf(name: string): KnownCommand | null {
    const known = this.commands.get(name);
    if (known !== undefined) return known;
    const found = this.host.find(this.args);
    if (found !== null && this.commands.size < MAX_NAMES) this.commands.set(detachedText(name), found);
    return found;
  }

  /** Copies the values into `args`. Returns false if one is neither a string nor a number. */
  private takeArguments(values: readonly LuaValue[]): boolean {
    const { args } = this;
    const count = values.length;
    args.grow(count);
    let pos = 0;
    for (let i = 0; i < count; i++) {
      const value = values[i];
      const text = typeof value === 'string' ? value : typeof value === 'number' ? argumentText(value) : null;
      if (text === null) return false;
      const { length } = text;
      if (pos + length > this.buf.length) this.grow(pos, pos + length);
      args.starts[i] = pos;
      putText(text, this.buf, pos);
      pos += length;
      args.ends[i] = pos;
    }
    args.buf = this.buf;
    args.count = count;
    args.frameStart = -1;
    args.located = 0;
    return true;
  }

  private grow(used: number, bytes: number): void {
    // Charge the buffer to the script's memory limit, even though it is allocated outside the heap.
    allocate(bytes);
    const larger = newBuffer(bytes * 2);
    this.buf.copy(larger, 0, 0, used);
    this.buf = larger;
  }

  private readonly call: LuaFunction = (...values: LuaValue[]) => {
    const value = this.run(values, true);
    if (value instanceof LuaTable && value.hash !== null && value.field('err') !== undefined) throw new LuaError(value);
    return value;
  };

  private readonly pcall: LuaFunction = (...values: LuaValue[]) => this.run(values, true);

  private readonly callForEffect: LuaFunction = (...values: LuaValue[]) => {
    const error = this.run(values, false);
    if (error !== undefined) throw new LuaError(error);
    return NO_RESULTS;
  };

  private readonly pcallForEffect: LuaFunction = (...values: LuaValue[]) => {
    this.run(values, false);
    return NO_RESULTS;
  };

  /** The variants of `call` and `pcall` for calls whose result is not used; see `Library`. */
  readonly withoutResults: ReadonlyMap<LuaFunction, LuaFunction> = new Map([
    [this.call, this.callForEffect],
    [this.pcall, this.pcallForEffect],
  ]);

  private readonly mayRun: LuaFunction = (...values: LuaValue[]) => {
    if (values.length === 0) fail(NO_ARGUMENT);
    if (!this.takeArguments(values)) fail(BAD_ARGUMENT);
    return this.host.allows(this.args) ?? fail(NO_COMMAND);
  };

  // ---- other functions

  private scriptFunctions(): Record<string, LuaFunction> {
    return {
      call: this.call,
      pcall: this.pcall,
      acl_check_cmd: this.mayRun,
      setresp: (...values: LuaValue[]) => {
        if (values.length !== 1) fail('ERR redis.setresp() requires one argument.');
        const version = numberOf(values[0]);
        if (version !== 2 && version !== 3) return fail('ERR RESP version must be 2 or 3.');
        this.resp = version;
        return NO_RESULTS;
      },
      set_repl: (...values: LuaValue[]) => {
        if (values.length !== 1) fail('ERR redis.set_repl() requires two arguments.');
        const flags = numberOf(values[0]) ?? -1;
        if (flags < 0 || flags > REPLICATION.REPL_ALL) fail(BAD_FLAGS);
        this.host.selectSinks((flags & REPLICATION.REPL_AOF) !== 0, (flags & REPLICATION.REPL_REPLICA) !== 0);
        return NO_RESULTS;
      },
      replicate_commands: () => true,
      // There is no debugger.
      breakpoint: () => false,
      debug: () => NO_RESULTS,
    };
  }

  private commonFunctions(): Record<string, LuaFunction> {
    return {
      log: (...values: LuaValue[]) => this.log(values),
      error_reply: (...values: LuaValue[]) => {
        const [text] = values;
        if (values.length !== 1 || typeof text !== 'string') return errorTable(WRONG_ARGUMENTS);
        const bare = text.startsWith('-') ? text.slice(1) : text;
        return errorTable(bare.includes(' ') ? bare : joinedText(`ERR ${bare}`));
      },
      status_reply: (...values: LuaValue[]) => {
        const [text] = values;
        if (values.length !== 1 || typeof text !== 'string') return errorTable(WRONG_ARGUMENTS);
        return new LuaTable().with('ok', text);
      },
      sha1hex: (...values: LuaValue[]) => {
        if (values.length !== 1) fail('ERR wrong number of arguments');
        const [value] = values;
        const text = typeof value === 'number' ? textOfNumber(value) : typeof value === 'string' ? value : '';
        return createHash('sha1').update(text, 'latin1').digest('hex');
      },
    };
  }

  private log(values: readonly LuaValue[]): typeof NO_RESULTS {
    if (values.length < 2) fail('ERR redis.log() requires two arguments or more.');
    const [level, ...words] = values;
    if (typeof level !== 'number') return fail('ERR First argument must be a number (log level).');
    if (level < 0 || level >= LOG_LEVELS) fail('ERR Invalid debug level.');
    const texts = words.flatMap((word) => {
      if (typeof word === 'number') return [textOfNumber(word)];
      return typeof word === 'string' ? [word.slice(0, MAX_LOG_LENGTH)] : [];
    });
    spend(COMMAND_STEPS * values.length);
    this.host.log(Math.trunc(level), texts.slice(0, MAX_LOG_LENGTH).join(' ').slice(0, MAX_LOG_LENGTH));
    return NO_RESULTS;
  }
}

const REPLICATION = { REPL_NONE: 0, REPL_AOF: 1, REPL_SLAVE: 2, REPL_REPLICA: 2, REPL_ALL: 3 };

function constants(version: string): Record<string, LuaValue> {
  return {
    LOG_DEBUG: 0,
    LOG_VERBOSE: 1,
    LOG_NOTICE: 2,
    LOG_WARNING: 3,
    REDIS_VERSION: version,
    REDIS_VERSION_NUM: versionNumber(version),
    SERVER_NAME: 'skein',
    VALKEY_VERSION,
    VALKEY_VERSION_NUM: versionNumber(VALKEY_VERSION),
  };
}

function versionNumber(version: string): number {
  const [major, minor, patch] = version.split('.').map(Number);
  return (major << 16) | (minor << 8) | patch;
}

function errorTable(text: string): LuaTable {
  return new LuaTable().with('err', text);
}

/**
 * Throws a Lua error from a function of the `redis` table. The error value is a table with an `err` field, like the
 * errors of commands.
 */
export function fail(text: string): never {
  throw new LuaError(errorTable(text));
}
