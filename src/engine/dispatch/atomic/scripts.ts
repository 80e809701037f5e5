/**
 * Runs EVAL and FCALL on the client's thread, as one compound operation of the commands that the script calls
 * (rule "scripts can be undone").
 *
 *   latch the shards of the declared keys ──► run ──► a command needs another shard ──► try its latch ──► free: continue
 *         ▲                                                                                   └──► busy: abort the script, undo its changes, release
 *         └────────────────── restart with all latches, also in future calls ◄────────────────────┘
 *
 * Invariant 1: unless all shards are latched, every change can be undone, by restoring the UndoLog and the saved roots
 *              of each latched shard and discarding the staged records. What cannot be undone (PUBLISH, a change to the
 *              variables of a library) happens only with all latches.
 * Invariant 2: after `call` has returned false, the script calls no further command.
 * Invariant 3: as in EXEC, no command waits, and all commands see the same time.
 * Invariant 4: after its first write, a script is not checked against the server's state (rule "admitted as a whole").
 */

import type { Args } from '../../../resp/args.ts';
import { LF, MINUS } from '../../../resp/ascii.ts';
import { parseLong } from '../../../resp/numbers.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { slotOf } from '../../../storage/keyspace/slot.ts';
import { type ReadonlyShardList, ShardList } from '../../../storage/shard/shard-list.ts';
import { BUSY_BITS } from '../../../storage/shard/shared-memory.ts';
import type { Command } from '../../api/command.ts';
import { SINK } from '../../api/records/records.ts';
import { ALLOWED, findDryRunDenial } from '../../api/session/permission.ts';
import type { ServerContext, Session } from '../../api/session/session.ts';
import { type CommandResult, DONE, ERROR_COUNTED, NEEDS_LATCHES } from '../../api/session/verdict.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { type KnownCommand, OUTCOME, type ScriptEngine, type ScriptHost } from '../../scripting/engine.ts';
import { lowerCaseName, RecentNames } from '../../scripting/recent-names.ts';
import type { ScriptHeader } from '../../scripting/script-header.ts';
import type { ScriptRuntime } from '../../scripting/script-runtime.ts';
import { scriptSha } from '../../scripting/script-sha.ts';
import { RUNS, TEXT_BYTES } from '../../scripting/script-store.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import { type CallStatistics, ScriptCalls } from '../account/call-statistics.ts';
import type { DeferredReports } from '../account/deferred-reports.ts';
import type { Attempt } from '../acquire/attempt.ts';
import { type ExecAdmission, type GateFacts, refuseByFlags, refuseStale } from '../admit/gate.ts';
import { refuseInScript, type ScriptRights, snapshotRights } from '../admit/rights.ts';
import type { SessionModes } from '../modes/session-modes.ts';
import { runNestedSessionCommand } from '../run/command-failures.ts';
import { type CompoundOperation, CompoundUndo } from '../run/compound-operation.ts';
import type { Executor } from '../run/executor.ts';

const NO_SUCH_SCRIPT = 'NOSCRIPT No matching script. Please use EVAL.';
const NEGATIVE_KEYS = "ERR Number of keys can't be negative";
const TOO_MANY_KEYS = "ERR Number of keys can't be greater than number of args";
const BAD_KEYS = 'ERR Bad number of keys provided';
const BAD_NUMBER = 'ERR value is not an integer or out of range';
const WRITES_IN_RO = 'ERR Can not execute a script with write flag using *_ro command.';
const OOM_SCRIPT = "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'";
const NO_CLUSTER = "ERR Can not run script on cluster, 'no-cluster' flag is set.";
const UNKNOWN_COMMAND = 'ERR Unknown Redis command called from script';
const NOT_IN_SCRIPTS = 'ERR This Redis command is not allowed from script';
const WRONG_ARITY = 'ERR Wrong number of args calling Redis command from script';
const NO_WRITES = 'ERR Write commands are not allowed from read-only scripts.';
const STALE_COMMAND = 'ERR Can not execute the command on a stale replica';
const NO_ARGUMENTS = 'ERR Please specify at least one argument for this redis lib call';
/** Redis sends this same message after FUNCTION KILL. */
const KILLED = 'ERR Script killed by user with SCRIPT KILL...';
/** The maximum total length of the names in `undeclared`, the set of scripts known to use undeclared keys. */
const MAX_UNDECLARED_LENGTH = 400_000;
/** `lineOfTailCall` searches only this many bytes at the end of a script's source. */
const MAX_SEARCHED_BYTES = 256 * 1024;
const FIRST_KEY = 3;
const SHA_DIGITS = 40;

/** A script or function to run. */
interface ScriptCall {
  /** The SHA1 of a script, or the name of a function. */
  name: string;
  isFunction: boolean;
  keys: number;
  mayWrite: boolean;
  /** True if the script may write even when maxmemory is exceeded. */
  ignoresMemory: boolean;
  /** True if the script may use keys of several slots even when the keyspace is partitioned by slot. */
  crossesSlots: boolean;
}

function declaredSlot({ keys }: ScriptCall, { buf, starts, ends }: Args): number {
  return keys === 0 ? -1 : slotOf(buf, starts[FIRST_KEY], ends[FIRST_KEY]);
}

/** Runs the scripts and functions of one thread, and checks and runs the commands that they call. */
export class Scripts implements ScriptHost {
  private readonly server: ServerContext;
  private readonly executor: Executor;
  private readonly compound: CompoundOperation;
  /** Handles CLIENT ONCE and CLIENT SNAPSHOT. Null if these scripts are not run by clients. */
  private readonly modes: SessionModes | null;
  private readonly runtime: ScriptRuntime;
  private readonly currentFacts: GateFacts;
  private readonly counters: Float64Array;
  private readonly calls: CallStatistics;
  private readonly scriptCalls: ScriptCalls;
  private readonly compoundUndo: CompoundUndo;
  /** The names of scripts known to use undeclared keys. These scripts start with all latches. */
  private readonly undeclared = new Set<string>();
  private undeclaredLength = 0;
  private readonly scriptLog: ScriptLog;
  private readonly shasByDigits = new RecentNames(lowerCaseName);
  private readonly shasBySource = new RecentNames(scriptSha);

  /** A hook that is called repeatedly while a script runs. */
  whileRunning: () => void = () => {};
  // These fields describe the running script.
  private session: Session | null = null;
  private called: ScriptCall | null = null;
  private calledArgs: Args | null = null;
  /** The state in which the enclosing EXEC was admitted, or null if the current state applies. */
  private admission: ExecAdmission | null = null;
  /** A copy of the client's permissions, made before `whileRunning` can reload the ACL users. */
  private rights: ScriptRights | null = null;
  /** True if the data may be stale, so that only commands with the flag `stale` may run. */
  private isStale = false;
  private undoable = false;
  private restart = false;
  /** True if the script has called a write command. The value remains valid until the next script starts. */
  wrote = false;
  /** True if the script has read keys that are tracked for client-side caching. */
  private reads = false;

  constructor(parts: {
    server: ServerContext;
    executor: Executor;
    compound: CompoundOperation;
    modes?: SessionModes;
    runtime: ScriptRuntime;
    facts: GateFacts;
    counters: Float64Array;
    calls: CallStatistics;
  }) {
    this.server = parts.server;
    this.scriptLog = new ScriptLog(parts.server, parts.calls.reports);
    this.executor = parts.executor;
    this.compound = parts.compound;
    this.modes = parts.modes ?? null;
    this.runtime = parts.runtime;
    this.currentFacts = parts.facts;
    this.counters = parts.counters;
    this.calls = parts.calls;
    this.scriptCalls = new ScriptCalls(parts.calls, parts.server);
    this.compoundUndo = new CompoundUndo(parts.executor.ctx, parts.executor.latched);
  }

  /** Works like Transactions.run for a script command. */
  run(
    session: Session,
    command: Command,
    args: Args,
    reply: ReplyWriter,
    gateBits: number,
    attempt: Attempt,
  ): CommandResult {
    this.admission = null;
    const called = this.resolve(command, args);
    if (typeof called === 'string') {
      reply.error(called);
      return DONE;
    }
    const { executor, compound } = this;
    const { ctx } = executor;
    this.collect(called, args);
    const modes = session.hasMode ? this.modes : null;
    modes?.begin(session, command, args);
    const outcome = (modes ?? compound).latchCollected(reply, called.mayWrite, gateBits, attempt);
    if (outcome !== DONE) return outcome;
    if (called.isFunction && this.runtime.libraries.isOutdated) {
      // The library may have been replaced while this thread held no latch (rule "decide under the latch").
      compound.releaseLatches();
      return this.run(session, command, args, reply, gateBits, attempt);
    }
    const mayMeetLock = compound.hasLocks && called.mayWrite;
    if (mayMeetLock && executor.locks.isAnyKeyLocked(command, args)) return compound.waitForLocks();
    if (modes?.answers(reply)) {
      compound.releaseLatches();
      return DONE;
    }
    const hasAllLatches = executor.latched.shards.count === ctx.shards;
    this.undoable = !hasAllLatches || mayMeetLock;
    compound.hitLockedKey = false;
    if (this.undoable) this.compoundUndo.begin();
    const mark = reply.mark();
    const hits = ctx.counters[COUNTER.keyspaceHits];
    const misses = ctx.counters[COUNTER.keyspaceMisses];
    const result = this.execute(session, called, args, reply);
    if (this.restart) {
      reply.rewind(mark);
      this.compoundUndo.undo();
      ctx.counters[COUNTER.keyspaceHits] = hits;
      ctx.counters[COUNTER.keyspaceMisses] = misses;
      if (hasAllLatches || compound.hitLockedKey) return compound.waitForLocks();
      compound.releaseLatches();
      this.remember(called.name);
      this.counters[COUNTER.scriptsTakenBack]++;
      // The script runs again, now with all latches.
      return this.run(session, command, args, reply, gateBits, attempt);
    }
    if (this.undoable) this.compoundUndo.keep();
    modes?.finish(reply, mark);
    if (compound.end(reply, command, mark)) executor.dependencies.written.add(mark);
    session.takeDeferredSettings()?.apply(session.id, () => {});
    return result;
  }

  /** Runs a script inside EXEC, which already holds all latches. */
  runInside(
    session: Session,
    command: Command,
    args: Args,
    reply: ReplyWriter,
    admission: ExecAdmission | null = null,
  ): CommandResult {
    this.wrote = false;
    this.admission = admission;
    const called = this.resolve(command, args);
    this.undoable = false;
    if (typeof called !== 'string') return this.execute(session, called, args, reply);
    reply.error(called);
    return DONE;
  }

  private collect(called: ScriptCall, args: Args): void {
    const { compound, undeclared } = this;
    const { shards } = this.executor.ctx;
    this.executor.router.reserveFor(args);
    compound.collected.clear();
    const needsAll = (undeclared.size > 0 && undeclared.has(called.name)) || this.collectDeclared(called, args);
    if (needsAll) for (let shard = 0; shard < shards; shard++) compound.collected.add(shard);
  }

  /**
   * Collects the shards of the declared keys. A script without keys starts without a latch, because many such scripts
   * access no key. Returns true if the script should take all latches instead, which makes an undo log unnecessary.
   *
   * Two scripts that each use k of n shards are disjoint with a probability of about e^(-k²/n). For k² ≥ 2n that is
   * below 14 %, so such scripts would rarely run in parallel anyway. Job queue scripts, for example, declare a dozen
   * keys.
   */
  private collectDeclared({ keys, mayWrite }: ScriptCall, args: Args): boolean {
    const { compound } = this;
    const { shards } = this.executor.ctx;
    let collected = 0;
    let isWide = false;
    for (let i = 0; i < keys && collected < shards && !isWide; i++) {
      const shard = this.executor.router.locateAhead(args, FIRST_KEY + i);
      if (shard < 0 || compound.collected.has(shard)) continue;
      compound.collected.add(shard);
      collected++;
      isWide = mayWrite && collected * collected >= 2 * shards;
    }
    args.located = 0;
    return isWide;
  }

  // ---- look-up

  private resolve(command: Command, args: Args): ScriptCall | string {
    const isFunction = command.spec.runsScript === 'function';
    const isSha = command.spec.runsScript === 'sha1';
    const readsOnly = (command.flagBits & FLAG.readonly) !== 0;
    const known = isFunction ? this.runtime.libraries.prepare(args, 1) : null;
    if (typeof known === 'string') return known;
    if (isSha && args.length(1) !== SHA_DIGITS) return NO_SUCH_SCRIPT;
    const keys = parseLong(args.buf, args.starts[2], args.ends[2]);
    if (Number.isNaN(keys)) return isFunction ? BAD_KEYS : BAD_NUMBER;
    if (keys > args.count - FIRST_KEY) return TOO_MANY_KEYS;
    if (keys < 0) return NEGATIVE_KEYS;
    if (known !== null) return this.checkFlags({ name: known.name, isFunction, keys, flags: known.flags, readsOnly });
    return isSha ? this.resolveSha(args, keys, readsOnly) : this.resolveSource(args, keys, readsOnly);
  }

  private resolveSha(args: Args, keys: number, readsOnly: boolean): ScriptCall | string {
    const sha = this.shasByDigits.of(args, 1);
    return this.checkHeader(sha, this.runtime.prepare(sha) ?? NO_SUCH_SCRIPT, keys, readsOnly);
  }

  private resolveSource(args: Args, keys: number, readsOnly: boolean): ScriptCall | string {
    const { buf, starts, ends } = args;
    const sha = this.shasBySource.of(args, 1);
    const header = this.runtime.prepare(sha) ?? this.add(sha, buf.subarray(starts[1], ends[1]));
    return this.checkHeader(sha, header, keys, readsOnly);
  }

  private add(sha: string, source: Buffer): ScriptHeader | string {
    const { ctx } = this.executor;
    // Never evict a script that comes from a record: Redis before version 7 writes EVALSHA after an earlier EVAL to its
    // AOF and replication stream, no matter how many other scripts come in between.
    const isLoaded = ctx.isRecord;
    return this.runtime.add(sha, source, {
      isLoaded,
      isAccepted: isLoaded,
      onEvicted: (count) => {
        this.counters[COUNTER.evictedScripts] += count;
      },
    });
  }

  private checkHeader(
    sha: string,
    header: ScriptHeader | string,
    keys: number,
    readsOnly: boolean,
  ): ScriptCall | string {
    if (typeof header === 'string') return header;
    if (!header.exists) {
      const staleRefusal = refuseStale(0, this.stateBits());
      if (staleRefusal !== null) return staleRefusal;
      return { name: sha, isFunction: false, keys, mayWrite: !readsOnly, ignoresMemory: false, crossesSlots: true };
    }
    return this.checkFlags({ name: sha, isFunction: false, keys, flags: header.flags, readsOnly });
  }

  /** Checks the flags of a script against the state of the server. */
  private checkFlags(asked: {
    name: string;
    isFunction: boolean;
    keys: number;
    flags: readonly string[];
    readsOnly: boolean;
  }): ScriptCall | string {
    const { flags, name, isFunction, keys } = asked;
    const mayWrite = !flags.includes('no-writes');
    const ignoresMemory = flags.includes('allow-oom') || !mayWrite;
    if (this.executor.ctx.splitsBySlot && flags.includes('no-cluster')) return NO_CLUSTER;
    if (asked.readsOnly && mayWrite) return WRITES_IN_RO;
    const staleFlag = flags.includes('allow-stale') ? FLAG.stale : 0;
    const refusal = mayWrite
      ? refuseByFlags(FLAG.write | staleFlag, this.facts, this.stateBits())
      : refuseStale(staleFlag, this.stateBits());
    if (refusal !== null) return refusal;
    if (!ignoresMemory && this.facts.overMemory()) return OOM_SCRIPT;
    const growthRefusal = ignoresMemory ? null : this.facts.refuseGrowth();
    if (growthRefusal !== null) return growthRefusal;
    return { name, isFunction, keys, mayWrite, ignoresMemory, crossesSlots: flags.includes('allow-cross-slot-keys') };
  }

  /**
   * Tracks all declared keys for client-side caching. As in Redis, a script that read any key counts as having read all
   * keys that it declares. Undeclared keys that it read are tracked as well.
   */
  private trackDeclared(called: ScriptCall, args: Args): void {
    const { executor } = this;
    for (let arg = FIRST_KEY; arg < FIRST_KEY + called.keys; arg++) {
      const shard = executor.router.locateAhead(args, arg);
      if (shard >= 0) executor.ctx.reads!.record(shard, args.keyHash, args.buf, args.starts[arg], args.ends[arg]);
    }
    args.located = 0;
  }

  // ---- the run

  private execute(session: Session, called: ScriptCall, args: Args, reply: ReplyWriter): CommandResult {
    const { executor, server } = this;
    const { ctx } = executor;
    const { db } = session;
    const { isExecuting, parked } = session;
    const { store, engine } = this.runtime;
    this.session = session;
    this.called = called;
    this.calledArgs = args;
    this.restart = this.wrote = this.reads = false;
    this.isStale = refuseStale(0, this.stateBits()) !== null;
    ctx.placement?.beginScript(declaredSlot(called, args), called.crossesSlots, this.latchForPlacement);
    ctx.isCompound = ctx.inScript = true;
    if (!isExecuting) session.executionMicros = 0;
    session.isExecuting = true;
    store.begin(server.thread, called.isFunction ? RUNS.function : RUNS.script, server.uptimeMs());
    const mark = reply.mark();
    const outcome = this.runCode(session, called, args, reply);
    store.end(server.thread);
    ctx.inScript = false;
    ctx.records.mute(0);
    session.db = db;
    session.isExecuting = isExecuting;
    session.parked = parked;
    this.session = this.rights = null;
    if (this.restart) return DONE;
    if (this.reads) this.trackDeclared(called, args);
    const result = engine.error.isCounted ? ERROR_COUNTED : DONE;
    if (outcome === OUTCOME.done) return result;
    reply.rewind(mark);
    reply.error(this.errorOf(engine, called, outcome));
    return result;
  }

  /** Runs the Lua code and returns its OUTCOME. The run is counted and reported unless the script must restart. */
  private runCode(session: Session, called: ScriptCall, args: Args, reply: ReplyWriter): number {
    const { engine } = this.runtime;
    if (this.undoable) this.calls.reports.begin();
    try {
      return called.isFunction
        ? engine.callFunction(called.name, args, FIRST_KEY, called.keys, reply)
        : engine.run(called.name, args, FIRST_KEY, called.keys, reply);
    } finally {
      this.scriptCalls.endRun(session, !this.restart);
    }
  }

  private errorOf(engine: ScriptEngine, called: ScriptCall, outcome: number): string {
    const { text, line: at } = engine.failure;
    const chunk = called.isFunction ? 'user_function' : 'user_script';
    const message = outcome === OUTCOME.failed ? text : KILLED;
    const line = at > 0 ? at : this.lineOfTailCall(called);
    const location = line > 0 ? `, on @${chunk}:${line}.` : '';
    return `${message} script: ${called.name}${location}`;
  }

  /**
   * Returns the number of the last source line with a tail call (`return redis.call(…)`), or 0. Used for error
   * messages, because the script engine has no line number for a tail call.
   */
  private lineOfTailCall({ isFunction, name }: ScriptCall): number {
    const source = isFunction ? this.runtime.libraries.codeOf(name) : this.runtime.sourceOf(name);
    if (source === undefined) return 0;
    const start = Math.max(source.length - MAX_SEARCHED_BYTES, 0);
    const lines = source.toString('latin1', start).split('\n');
    const returnsCall = (line: string): boolean => {
      const at = line.search(/\breturn\b/);
      return at >= 0 && /\b(redis\.|call\b|pcall\b)/.test(line.slice(at));
    };
    let line = lines.findLastIndex(returnsCall) + 1;
    if (line > 0) for (let i = 0; i < start; i++) if (source[i] === LF) line++;
    return line;
  }

  // ---- ScriptHost

  find(args: Args): Command | null {
    return this.executor.commands.lookupName(args);
  }

  call(args: Args, reply: ReplyWriter, known?: KnownCommand | null): boolean {
    if (args.count === 0) {
      reply.error(NO_ARGUMENTS);
      return true;
    }
    if (this.runtime.store.isKilled(this.server.thread)) return false;
    const command = (known as Command | null | undefined) ?? this.executor.commands.lookup(args);
    const refusal = this.refuse(command, args) ?? this.refuseByPlacement(command!, args);
    if (refusal !== null || command === null) {
      if (this.restart) return false;
      reply.error(refusal!);
      this.scriptCalls.countError(command, reply, 0, 'rejected');
      return true;
    }
    const session = this.session!;
    const start = reply.pos;
    const began = this.calls.beginScriptCall(session, command, args);
    if (command.isWrite && !this.markWrite()) return false;
    if (command.session !== null) {
      // A published message cannot be undone.
      if (this.undoable && (command.flagBits & FLAG.may_replicate) !== 0 && !this.tryEndUndo())
        return this.startAgain();
      runNestedSessionCommand(session, command, args, reply);
    } else if (!this.runData(command, args, reply)) return this.startAgain();
    this.scriptCalls.endCall(session, command, args, reply, start, began);
    return true;
  }

  /** Runs a data command. Returns false if it needs a shard whose latch is busy, or a locked key. */
  private runData(command: Command, args: Args, reply: ReplyWriter): boolean {
    const { executor, compound } = this;
    const { ctx } = executor;
    const session = this.session!;
    if (ctx.reads !== null && ctx.reads.readerWorker >= 0 && (command.flagBits & FLAG.readonly) !== 0)
      this.reads = true;
    // Inside EXEC, the replies of earlier commands may have pinned large values that must not be copied yet.
    const { pinned } = executor.large;
    const start = reply.pos;
    // SCAN chooses its shards by their key counts, so a second attempt can need even more latches.
    while (compound.runNested(command, args, reply, session.db, session.noTouch, this.undoable) === NEEDS_LATCHES)
      if (!this.latchMore(ctx.commandShards)) return false;
    if (compound.hitLockedKey && this.undoable) return false;
    if (ctx.records.muted !== 0 && command.isWrite && reply.buf[start] !== MINUS) ctx.records.omitted(ctx);
    // The script reads the reply now, so it must be complete.
    if (executor.large.active) executor.large.finish(reply, pinned);
    return true;
  }

  private latchMore(wanted: ReadonlyShardList): boolean {
    const { shards } = this.executor.latched;
    const before = shards.count;
    if (!this.compound.tryLatchMore(wanted)) return false;
    for (let i = before; this.undoable && i < shards.count; i++) this.compoundUndo.capture(shards.ids[i]);
    // A function without keys has held no latch so far, so its library or the variables may have changed.
    const { engine, libraries } = this.runtime;
    return before > 0 || !this.called!.isFunction || !(engine.hasOldVariables || libraries.isOutdated);
  }

  makeFinal(): boolean {
    if (!this.undoable) return true;
    const { shards } = this.executor.ctx;
    const all = new ShardList(shards);
    all.select(() => true);
    return (this.latchMore(all) && this.tryEndUndo()) || this.startAgain();
  }

  private refuseByPlacement(command: Command, args: Args): string | null {
    const { ctx } = this.executor;
    return ctx.placement === null || ctx.origin.obeysUpstream
      ? null
      : ctx.placement.checkScriptCall(this.session!, command, args);
  }

  private readonly latchForPlacement = (shard: number): boolean => {
    if (this.executor.latched.has(shard)) return true;
    const wanted = new ShardList(1);
    wanted.setOne(shard);
    return this.latchMore(wanted) || this.startAgain();
  };

  private startAgain(): false {
    this.restart = true;
    return false;
  }

  /** Marks the script as having written, after which it cannot be killed. Returns false if it has just been killed. */
  private markWrite(): boolean {
    return (this.wrote ||= this.runtime.store.markWrite(this.server.thread));
  }

  /** Returns the error if the script may not run this command now, or null. */
  private refuse(command: Command | null, args: Args): string | null {
    if (command === null || (command.isContainer && args.count >= 2)) return UNKNOWN_COMMAND;
    if (!command.arityFits(args.count)) return WRONG_ARITY;
    if ((command.flagBits & FLAG.noscript) !== 0 && !this.runtime.store.isFree) return NOT_IN_SCRIPTS;
    if (command.isScript) return NOT_IN_SCRIPTS;
    const session = this.session!;
    const denial = refuseInScript(session, this.rights ?? session, command, args, this.calls.reports);
    if (denial !== null) return denial;
    if (this.isStale && (command.flagBits & FLAG.stale) === 0) return STALE_COMMAND;
    const called = this.called!;
    // PUBLISH counts as a write, so that CLIENT PAUSE WRITE need not delay scripts that only read.
    const changes = command.isWrite || (command.flagBits & FLAG.may_replicate) !== 0;
    if (changes && !called.mayWrite) return NO_WRITES;
    if (this.wrote) return null;
    const flags = command.flagBits & (called.ignoresMemory ? FLAG.write : FLAG.write | FLAG.denyoom);
    // A script from the master has already run there, so its writes must not be rejected.
    if (flags === 0 || this.executor.ctx.origin.obeysUpstream) return null;
    const { ctx, memory } = this.executor;
    const refusal = refuseByFlags(flags | FLAG.stale, this.facts, this.stateBits());
    if (refusal !== null || (flags & FLAG.denyoom) === 0 || ctx.memoryRules === null) return refusal;
    return this.admission?.hasFullRule === false ? null : memory.rules.refusal(command, args, session.db);
  }

  private get facts(): GateFacts {
    return this.admission ?? this.currentFacts;
  }

  /** Returns the state without BUSY_BITS: slow scripts of other threads do not stop a script that has its latches. */
  private stateBits(): number {
    return this.facts.stateBits() & ~BUSY_BITS;
  }

  selectSinks(toAof: boolean, toStream: boolean): void {
    this.executor.ctx.records.mute((toAof ? 0 : SINK.journals) | (toStream ? 0 : SINK.stream));
  }

  runsOn(): boolean {
    // No session means that a function library is being loaded. The script engine enforces that time limit itself.
    if (this.session === null) return true;
    this.calls.reports.enforceLimit();
    this.rights ??= snapshotRights(this.session);
    this.whileRunning();
    return !this.runtime.store.isKilled(this.server.thread);
  }

  get runningName(): string {
    return this.called === null ? '' : this.called.name;
  }

  /**
   * Publishes name and arguments of a slow script, for FUNCTION STATS. Also stops deferring reports, because the script
   * may never end, and because this thread now serves other clients.
   */
  describe(): void {
    this.calls.reports.end(true);
    const args = this.calledArgs!;
    // The shared description buffer cannot hold more or longer arguments than this.
    const words = Array.from({ length: Math.min(args.count, TEXT_BYTES / 3) | 0 }, (_, i) =>
      args.textPrefix(i, TEXT_BYTES),
    );
    this.runtime.store.describe(this.server.thread, this.runningName, words);
  }

  log(level: number, text: string): void {
    this.scriptLog.write(level, text);
  }

  allows(args: Args): boolean | null {
    const command = this.executor.commands.lookup(args);
    if (command === null || command.isContainer) return null;
    const rights = this.rights ?? this.session;
    const users = [rights?.user, rights?.scriptUser ?? undefined];
    // A library that is being loaded has no user.
    return users.every(
      (user) => user === undefined || findDryRunDenial(user, command, args, this.session!.db) === ALLOWED,
    );
  }

  // ---- undo

  /** Makes the script's changes permanent. Returns false if it may still have to wait for a latch or for MIGRATE. */
  private tryEndUndo(): boolean {
    const { latched, ctx, locks } = this.executor;
    if (latched.shards.count < ctx.shards || locks.hasTransferLocks) return false;
    this.undoable = false;
    this.compoundUndo.keep();
    this.calls.reports.end(true);
    return true;
  }

  /** Adds the script to `undeclared`, so that it starts with all latches from now on. */
  private remember(name: string): void {
    if (this.undeclaredLength > MAX_UNDECLARED_LENGTH) {
      this.undeclared.clear();
      this.undeclaredLength = 0;
    }
    this.undeclaredLength += name.length;
    this.undeclared.add(name);
  }
}

// ---- redis.log
//
// Writes the output of `redis.log` to the server log.

/** The log levels, indexed by the level argument of `redis.log`. The setting `loglevel` uses the same order. */
const LEVELS = ['debug', 'verbose', 'notice', 'warning'] as const;
/**
 * The rate limit. Another thread writes the log, and a script loop could produce lines faster than that thread writes
 * them, so they would accumulate in memory.
 */
const MAX_LINES_PER_SECOND = 10_000;

/**
 * Drops lines below `loglevel` and lines beyond MAX_LINES_PER_SECOND. Warns once in each second that exceeds the limit.
 */
export class ScriptLog {
  private readonly server: ServerContext;
  private readonly reports: DeferredReports;
  private secondBeganMs = Number.NEGATIVE_INFINITY;
  private lines = 0;

  constructor(server: ServerContext, reports: DeferredReports) {
    this.reports = reports;
    this.server = server;
  }

  /** Logs a line. `level` goes from 0 (debug) to 3 (warning). */
  write(level: number, text: string): void {
    if (level >= this.server.settings.number('loglevel')) this.reports.add(text.length, () => this.emit(level, text));
  }

  private emit(level: number, text: string): void {
    const { control } = this.server;
    const nowMs = this.server.uptimeMs();
    if (nowMs - this.secondBeganMs >= 1000) {
      this.secondBeganMs = nowMs;
      this.lines = 0;
    }
    if (++this.lines <= MAX_LINES_PER_SECOND) control.logAt(LEVELS[level], text);
    else if (this.lines === MAX_LINES_PER_SECOND + 1)
      control.logAt(
        'warning',
        `Scripts logged more than ${MAX_LINES_PER_SECOND} lines in one second. Dropping the remaining lines of this second.`,
      );
  }
}
