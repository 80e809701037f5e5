/**
 * Runs read commands on an attached thread, using the ordinary command handlers, while the thread's reader flag is set.
 *
 *   raise the flag ─► latches free? ─► state normal? ─► keys durable? ─► handler ─► lower the flag
 *                           └────────────────┴────────────────┴─────────────┴─► no: the server runs the command
 *
 * Invariant 1: this code takes no lock and modifies no server memory, except the flag and the thread's own slot
 *              (rule "attached threads only read").
 * Invariant 2: a command that would be rejected or would have to wait falls back to the server. A local reply is
 *              therefore always a reply that the server could have sent.
 */

import { isLatchFree } from '../../../native-free-shm/sync/latch.ts';
import { ALL_LATCHES, ReaderFlags } from '../../../native-free-shm/sync/reader-flags.ts';
import { spinPause } from '../../../native-free-shm/sync/spin-pause.ts';
import { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { SettingsStore } from '../../config/settings-store.ts';
import type { Command } from '../../engine/api/command.ts';
import { CommandSettings } from '../../engine/api/command-settings.ts';
import { NOTHING_PREPARED } from '../../engine/api/command-steps.ts';
import { REACH } from '../../engine/api/spec/command-info.ts';
import { TOLERANCE_MS } from '../../engine/dispatch/acquire/shard-time.ts';
import { fitsAttachedRead, stateAllowsAttachedRead } from '../../engine/dispatch/admit/gate.ts';
import { SEVERAL_SHARDS, ShardRouter } from '../../engine/dispatch/admit/shard-router.ts';
import { COUNTER, COUNTER_NAMES } from '../../engine/stats/server-counters.ts';
import { systemFiles } from '../../env/files.ts';
import { quickRandom32 } from '../../env/random.ts';
import { COMMANDS } from '../../features/list.ts';
import { Args } from '../../resp/args.ts';
import { MINUS } from '../../resp/ascii.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { commandsNamedBy } from '../../server/threads/command-names.ts';
import { Journal } from '../../storage/journal/journal.ts';
import { POLICY } from '../../storage/journal/journal-memory.ts';
import { KeyUsage } from '../../storage/keyspace/key-usage.ts';
import { PROCESS, SHARD, SHARD_F64, ShardHeader } from '../../storage/shard/shared-memory.ts';
import { StringCompressor } from '../../storage/types/compression/string-compressor.ts';
import { SizeLimits } from '../../storage/types/size-limits.ts';
import { CallReporter } from './attached-calls.ts';
import type { Admission } from './link-memory.ts';
import { ReadOnlyContext, readOnlySpaces } from './read-only-shards.ts';
import type { ReadReporter } from './read-reports.ts';

const HITS = COUNTER.keyspaceHits;
const MISSES = COUNTER.keyspaceMisses;
/**
 * The spin limit, some tens of microseconds. A latch that is still held after that may be held for a long time, so the
 * read falls back to the server.
 */
const SPINS = 500;

/**
 * Executes local reads for one attached thread. It has a single reply buffer, so a reply is valid only until the next
 * `run`.
 */
export class LocalReads {
  /** Contains the RESP3 reply, starting at offset 0, after `run` has returned true. */
  readonly reply = new ReplyWriter();
  private readonly ctx: ReadOnlyContext;
  private readonly router: ShardRouter;
  private readonly reporter: ReadReporter;
  private readonly calls: CallReporter;
  private readonly settings: SettingsStore;
  private readonly journals: readonly Journal[];
  private readonly flags: ReaderFlags;
  private readonly flagWord: number;
  private readonly wallMs: () => number;
  /** Indexed by command id: true if this thread may try to run the command locally. */
  private readonly isLocal: readonly boolean[];

  /** `wallMs` reads the clock of the server. */
  constructor(admission: Admission, reporter: ReadReporter, wallMs: () => number) {
    const { shared, journal, settings, slot } = admission;
    const hasher = new HalfSipHash(shared.hashKey[0], shared.hashKey[1]);
    const limits = new SizeLimits();
    const usage = new KeyUsage(new Uint32Array(shared.process, PROCESS.usageSeconds * 4, 1));
    const spaces = readOnlySpaces(shared, hasher, limits, usage);
    const compressor = new StringCompressor(shared.dictionaries);
    for (const ks of spaces) ks.compressor = compressor;
    this.settings = new SettingsStore(settings);
    const headers = shared.shards.map(({ header }) => new ShardHeader(header));
    const deps = {
      access: { spaces, headers, shardOfSlot: new Uint8Array(shared.slots), process: new Int32Array(shared.process) },
      settings: new CommandSettings(this.settings, { limits, usage }),
      counters: new Float64Array(COUNTER_NAMES.length),
      args: new Args(),
      reply: this.reply,
      random32: quickRandom32,
    };
    const ctx = (this.ctx = new ReadOnlyContext(deps, reporter));
    this.router = new ShardRouter(ctx, hasher);
    this.reporter = reporter;
    this.calls = new CallReporter(admission, this.settings, wallMs);
    this.wallMs = wallMs;
    this.journals = spaces.map(({ shard }) => new Journal(journal, shard, systemFiles));
    this.flags = new ReaderFlags(shared.readers);
    this.flagWord = this.flags.wordOf(slot.reader);
    this.reply.resp = 3;
    // Exclude commands renamed by `rename-command`. The `db` methods use the original name, for which the server must
    // return its unknown-command error.
    const commands = commandsNamedBy(COMMANDS, this.settings.text('rename-command'));
    this.isLocal = commands.byId.map(
      (command) => fitsAttachedRead(command) && commands.byName(command.fullName) === command,
    );
  }

  /** Tries to run a command on this thread. Returns false if the server must run it instead. */
  run(command: Command, args: Args, db: number): boolean {
    if (!this.isLocal[command.id] || !command.arityFits(args.count)) return false;
    if (db >= this.ctx.spaces[0].databases || command.spec.readsUnnamedKeys?.(args)) return false;
    this.settings.refresh();
    if (this.calls.needsServer) return false;
    args.located = 0;
    const shard = this.router.route(command, args, db);
    if (shard < SEVERAL_SHARDS) return false;
    const clockMs = this.wallMs();
    const began = this.calls.beginCall(command);
    // Reset the counters, so that the hits and misses of a read that fell back to the server are not reported.
    const { counters } = this.ctx;
    counters[HITS] = counters[MISSES] = 0;
    if (!this.readUnderFlag(command, args, db, shard, clockMs) || this.mustBeReported()) return false;
    this.calls.endCall(command, args, this.reply.pos, began, clockMs);
    this.reporter.finish(counters[HITS], counters[MISSES]);
    return true;
  }

  /** Returns true if the server must repeat the last read, to count its error or to publish a `keymiss` event. */
  private mustBeReported(): boolean {
    const { settings, counters } = this.ctx;
    return this.reply.buf[0] === MINUS || (settings.signalsMisses && counters[MISSES] > 0);
  }

  private readUnderFlag(command: Command, args: Args, db: number, shard: number, clockMs: number): boolean {
    try {
      return this.enter(shard === SEVERAL_SHARDS ? ALL_LATCHES : shard) && this.read(command, args, db, clockMs);
    } catch {
      // The exception is either NEEDS_SERVER or a handler's own exception. In the latter case the server hits the same
      // exception, and replies with the corresponding error.
      this.ctx.large.dropReplies();
      return false;
    } finally {
      this.flags.lower(this.flagWord);
    }
  }

  /**
   * Raises the reader flag at a point when the command's latches are free. Returns false if they remain held for SPINS
   * attempts.
   */
  private enter(latch: number): boolean {
    const { flags, flagWord } = this;
    for (let spins = 0; spins < SPINS; spins++) {
      flags.raise(flagWord, latch);
      if (this.areLatchesFree()) return true;
      flags.lower(flagWord);
      for (; spins < SPINS && !this.areLatchesFree(); spins++) spinPause();
    }
    return false;
  }

  private areLatchesFree(): boolean {
    const { headerWords } = this.ctx;
    const { ids, count } = this.ctx.commandShards;
    for (let i = 0; i < count; i++) if (!isLatchFree(headerWords[ids[i]], SHARD.latch)) return false;
    return true;
  }

  private read(command: Command, args: Args, db: number, clockMs: number): boolean {
    const { ctx, reply } = this;
    const { ids, count } = ctx.commandShards;
    if (!stateAllowsAttachedRead(ctx.process[PROCESS.state])) return false;
    let nowMs = clockMs;
    let isJournalled = false;
    for (let i = 0; i < count; i++) {
      ctx.spaces[ids[i]].arena.pool.follow();
      if (ctx.isSettling(ids[i])) return false;
      nowMs = Math.max(nowMs, ctx.headerTimes[ids[i]][SHARD_F64.newestMs]);
      isJournalled ||= this.journals[ids[i]].enabled;
    }
    // The clock is behind the shard's time because it was set back, so fall back to the server (rule "time per shard").
    if (nowMs > clockMs + TOLERANCE_MS) return false;
    reply.max = ctx.settings.maxReplyBytes;
    reply.rewind(0);
    ctx.begin(args, reply, db, nowMs, true);
    if (isJournalled && !this.isDurable(command, args)) return false;
    command.run!(ctx, args, reply, NOTHING_PREPARED);
    if (ctx.large.active) ctx.large.finish(reply);
    // A reply that exceeds the size limit may be incomplete, so leave that case to the server.
    return !reply.isTruncated && reply.pos <= reply.max;
  }

  /**
   * Returns true if all changes that the command can show are as durable as the policies require
   * (rule "replies wait for their keys").
   */
  private isDurable(command: Command, args: Args): boolean {
    const { ctx, router, journals } = this;
    const keys = command.reach === REACH.keys ? router.keysOf(command, args) : 0;
    for (let i = 0; i < keys; i++) if (!this.isKeyDurable(args, router.keyArgs[i])) return false;
    if (keys > 0) return true;
    for (let i = 0; i < ctx.commandShards.count; i++) {
      const journal = journals[ctx.commandShards.ids[i]];
      const needsSync = journal.policy === POLICY.always || ctx.rules?.hasAlways === true;
      if (!hasReached(journal, journal.latchedHead(), needsSync)) return false;
    }
    return true;
  }

  private isKeyDurable(args: Args, arg: number): boolean {
    const { rules, db, shardOfArg, hashes } = this.ctx;
    const journal = this.journals[shardOfArg[arg]];
    const policy = rules?.policyOf(db, args.buf, args.starts[arg], args.ends[arg], journal.policy) ?? journal.policy;
    return hasReached(
      journal,
      journal.changes.lastChange(hashes[arg], journal.latchedHead()),
      policy === POLICY.always,
    );
  }
}

function hasReached(journal: Journal, position: number, needsSync: boolean): boolean {
  return !journal.enabled || (needsSync ? journal.durable() : journal.written()) >= position;
}
