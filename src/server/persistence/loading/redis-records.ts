/**
 * Replays the AOF records of a Redis server, which can be any commands on any keys. One thread applies them in order
 * for all shards. No client is served during the load.
 *
 * As in Redis, the records run at the current time, which is all that a record with a relative TTL or without a
 * timestamp can use. Keys do not expire, because a later record may extend the TTL of a key that has expired by now.
 *
 * A record that also fails in Redis is logged, and loading continues. Any other failure stops the load
 * (replay-errors.ts).
 */

import { RECORD_EXCEEDS_HEAP } from '../../../engine/api/budget.ts';
import type { Command, CommandTable } from '../../../engine/api/command.ts';
import { FROM_FILE, type Writer } from '../../../engine/api/origin.ts';
import { IDLE_RECORDS } from '../../../engine/api/records/idle-records.ts';
import { DONE } from '../../../engine/api/session/verdict.ts';
import { FIRST_ATTEMPT } from '../../../engine/dispatch/acquire/attempt.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
import { ANY_SHARD, RecordApplier } from '../../../engine/dispatch/run/record-applier.ts';
import { REDACTED, withoutArguments } from '../../../engine/stats/user-data.ts';
import type { Files } from '../../../env/files.ts';
import type { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { UnknownDataError } from '../../../storage/files/damage.ts';
import { FileTooLargeError } from '../../../storage/files/rdb/rdb-load.ts';
import { tooFewDatabases } from '../../../storage/files/rdb/rdb-walk.ts';
import { damagedRecords, surveyRecords } from '../../../storage/files/record-survey.ts';
import { TruncatedError } from '../../../storage/files/recovery.ts';
import { replaySteps } from '../../../storage/files/replay.ts';
import { writesForeignValues } from '../../../storage/keyspace/rdb/rdb-foreign-values.ts';
import { ADVICE_FOR_NEWER_FILES, ADVICE_TO_SKIP } from '../../../storage/keyspace/rdb/rdb-unknown.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { SHARD_F64 } from '../../../storage/shard/shared-memory.ts';
import type { RecordsLoaded, RecordsRequest } from '../../threads/thread-messages.ts';
import type { RecordedScripts } from './recorded-scripts.ts';
import { type ReplayError, replayErrorAt } from './replay-errors.ts';
import type { UnknownTypes } from './unknown-types.ts';

/** Commands that change the script cache, and must run because a later EVALSHA depends on it. */
const SCRIPT_RECORDS: ReadonlySet<string> = new Set(['script|load', 'script|flush']);
/** The maximum number of failed records that are logged individually. */
const FAILURES_NAMED = 20;
/** Matches errors that suggest a newer server. Like the next pattern, it selects only the advice. */
const ERRORS_OF_OLDER_SERVERS = /^ERR (syntax error|Bad data format|DUMP payload version)/;
/** Matches errors that mean the record succeeded on the original server only because its settings were different. */
const ERRORS_OF_SETTINGS =
  /DB index is out of range|not allowed in cluster mode|exceeds maximum allowed size|^ERR bit offset/;

const ADVICE_FOR_SETTINGS =
  'Set databases, cluster-enabled and proto-max-bulk-len as they were on the server that wrote the file.';
const ADVICE_FOR_OWN_ERRORS =
  'Skein cannot repeat the change that this record made. Rewrite the file on the server that wrote it (BGREWRITEAOF). If the value exceeds a limit of Skein, first remove the key there.';
const ADVICE_FOR_PANIC = 'With the setting propagation-error-behavior ignore such records are logged and skipped.';
const ADVICE_FOR_UNKNOWN_COMMANDS =
  'It is a command of a module or of a newer server. Remove such keys on the server that wrote the file, and rewrite it there (BGREWRITEAOF).';

export interface RecordLoadDeps {
  files: Files;
  commands: CommandTable;
  access: ShardAccess;
  /** An executor that does not journal. */
  executor: Executor;
  /** Creates the script runner. Called when the first script record is found. */
  makeScripts: (executor: Executor) => RecordedScripts;
  /** Returns the Unix time in ms. */
  nowMs: () => number;
  /** Called after each record. */
  applied: () => void;
  progress: (bytes: number) => void;
  /** Logs a warning. */
  warn: (text: string) => void;
  unknownTypes: Pick<UnknownTypes, 'skipsRecord'>;
}

/**
 * Validates the syntax of the whole file, then applies its records. Throws DamageError, TruncatedError and system
 * errors.
 */
export function* loadRecords(request: RecordsRequest, deps: RecordLoadDeps): Generator<void, RecordsLoaded, void> {
  const { path, from, mayBeTorn, loadTruncated } = request;
  const { records, size, wholeTo, damage } = yield* surveyRecords(deps.files, path, from);
  if (damage !== null) throw damage;
  if (wholeTo < size && !(mayBeTorn && loadTruncated))
    throw new TruncatedError(
      `Unexpected end of file reading the append only file ${path}: ${size - wholeTo} bytes from byte ${wholeTo} on are a torn ` +
        `write, and ${mayBeTorn ? 'aof-load-truncated is no' : 'it is not the last file'}. ` +
        `To go on without them: skein check --fix ${path}`,
    );
  const load = new RecordLoad({ ...request, isForeign: true }, deps);
  const handler = {
    apply: (db: number, args: Args, offset: number): boolean => load.apply(db, args, offset),
    bracket: (opens: boolean, offset: number): void => load.bracket(opens, offset),
    progress: deps.progress,
  };
  yield* replaySteps(deps.files, [{ path, from, end: wholeTo }], handler);
  deps.executor.dependencies.clear();
  return { records, size, loadedTo: wholeTo, leftOut: [...load.leftOut], failed: load.failed };
}

type RecordDeps = Omit<RecordLoadDeps, 'files' | 'progress'>;

/** Applies the records that another server has written to one file. */
export class RecordLoad {
  /** The number of failed records. */
  failed = 0;
  /** The names of commands that were skipped because they do not operate on data. */
  readonly leftOut = new Set<string>();
  private readonly path: string;
  private readonly deps: RecordDeps;
  private readonly applier: RecordApplier;
  private readonly failureStops: boolean;
  private readonly reply = new ReplyWriter();
  /** True between MULTI and EXEC. */
  private isInside = false;
  private scripts: RecordedScripts | null = null;

  constructor(
    { path, failureStops, isForeign, redisVersion }: Pick<RecordsRequest, 'path' | 'failureStops'> & Writer,
    deps: RecordDeps,
  ) {
    this.path = path;
    this.failureStops = failureStops;
    this.deps = deps;
    this.applier = new RecordApplier(deps.executor, { ...FROM_FILE, hasClosedRecords: false, isForeign, redisVersion });
  }

  /** Applies one record. Returns false if a latch is busy; the caller must then retry. */
  apply(db: number, args: Args, offset: number): boolean {
    const { commands, access } = this.deps;
    const { reply } = this;
    if (this.deps.unknownTypes.skipsRecord(commands.lookup(args) ?? commands.lookupForeign(args), args, db))
      return true;
    const command = loadableCommand(this.path, offset, args, commands);
    const { databases } = access.spaces[0];
    if (db >= databases) {
      const { message, advice } = tooFewDatabases(db, databases);
      throw new UnknownDataError(this.path, offset, message, advice);
    }
    if (!this.run(command, args, db, offset)) return false;
    // The shards do not keep the time of the load, so that their clocks begin when the data is served or saved.
    for (const { f64 } of access.headers) f64[SHARD_F64.newestMs] = 0;
    const error = command.isScript ? this.ownScripts().errorOf(reply) : replayErrorAt(reply, 0);
    if (error !== null)
      this.fail(
        offset,
        args.text(0),
        { ...error, failsInRedis: error.failsInRedis || isPrerelease(command, args) },
        command.isScript,
      );
    reply.rewind(0);
    this.deps.applied();
    return true;
  }

  private run(command: Command, args: Args, db: number, offset: number): boolean {
    const { executor, access, nowMs } = this.deps;
    const { reply } = this;
    executor.time.quantumClockMs = nowMs();
    if (command.isScript) return this.ownScripts().run(command, args, db, reply, access.stateBits());
    if (command.run === null) {
      if (SCRIPT_RECORDS.has(command.fullName)) this.ownScripts().runForSession(command, args, reply);
      else if (!IDLE_RECORDS.has(command.fullName)) this.leftOut.add(command.fullName);
      return true;
    }
    const error = this.applier.route(command, args, db, ANY_SHARD);
    if (error !== null) throw new UnknownDataError(this.path, offset, error, ADVICE_FOR_OWN_ERRORS);
    return this.applier.apply(command, args, db, reply, access.stateBits(), FIRST_ATTEMPT) === DONE;
  }

  private ownScripts(): RecordedScripts {
    return (this.scripts ??= this.deps.makeScripts(this.deps.executor));
  }

  /**
   * Handles MULTI (if `opens`) or EXEC by checking only their nesting. Atomicity is not needed, because no client is
   * served during the load.
   */
  bracket(opens: boolean, offset: number): void {
    const text = opens ? 'ERR MULTI calls can not be nested' : 'ERR EXEC without MULTI';
    if (opens === this.isInside) this.fail(offset, opens ? 'MULTI' : 'EXEC', { text, failsInRedis: true });
    this.isInside = opens;
  }

  /** Handles a failed record: logs it, or throws if loading must stop. */
  private fail(offset: number, name: string, { text: error, failsInRedis }: ReplayError, isScript = false): void {
    const { path } = this;
    // A script's error message can contain arbitrary user data, so it is redacted entirely.
    const hidden = isScript ? REDACTED : withoutArguments(error);
    const text = `${name}: ${this.deps.executor.hidesUserData() ? hidden : error}`;
    if (error === RECORD_EXCEEDS_HEAP) throw new FileTooLargeError(path, offset, `${text}.`);
    if (error.startsWith('OOM ')) throw new FileTooLargeError(path, offset);
    if (!failsInRedis) throw new UnknownDataError(path, offset, text, adviceFor(error));
    if (this.failureStops) throw new UnknownDataError(path, offset, text, ADVICE_FOR_PANIC);
    if (this.failed++ < FAILURES_NAMED) this.deps.warn(`${path}: the record at byte ${offset} failed: ${text}`);
  }
}

function adviceFor(error: string): string {
  if (ERRORS_OF_OLDER_SERVERS.test(error)) return ADVICE_FOR_NEWER_FILES;
  return ERRORS_OF_SETTINGS.test(error) ? ADVICE_FOR_SETTINGS : ADVICE_FOR_OWN_ERRORS;
}

/** Returns true for `FUNCTION LOAD Lua name code`, which no release of Redis accepts: it predates version 7.0.0. */
function isPrerelease({ fullName }: Command, args: Args): boolean {
  return fullName === 'function|load' && args.equalsIgnoreCase(2, 'lua');
}

/** Returns the command of a record. Throws UnknownDataError if it cannot be loaded. */
export function loadableCommand(path: string, offset: number, args: Args, commands: CommandTable): Command {
  // A record contains the command name that the client sent, which is either a name from rename-command or the original
  // name.
  const command = commands.lookup(args) ?? commands.lookupForeign(args);
  if (command === null || command.isContainer)
    throw new UnknownDataError(
      path,
      offset,
      `Unknown command '${args.text(0)}' reading the append only file`,
      ADVICE_FOR_UNKNOWN_COMMANDS + (writesForeignValues(args.text(0)) ? ` ${ADVICE_TO_SKIP}` : ''),
    );
  if (!command.arityFits(args.count))
    throw damagedRecords(path, offset, `wrong number of arguments for '${command.fullName}'`);
  return command;
}
