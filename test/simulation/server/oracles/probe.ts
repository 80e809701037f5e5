/**
 * Observes the servers' command handlers, and records each execution with the values of its keys before and after it.
 * In one thread that is the true order of all operations, so no oracle has to search for a linearization.
 *
 * To tell which request a handler runs for, even after forwarding, queueing or blocking, each request spells its
 * command names in a mix of upper and lower case that no other pending request with these arguments has.
 */
import type { Command } from '../../../../src/engine/api/command.ts';
import type { DataHandler } from '../../../../src/engine/api/command-spec.ts';
import type { Steps } from '../../../../src/engine/api/command-steps.ts';
import { OperationContext } from '../../../../src/engine/api/operation-context.ts';
import type { CommandInfo } from '../../../../src/engine/api/spec/command-info.ts';
import { FLAG } from '../../../../src/engine/api/spec/spec.ts';
import { ShardRouter } from '../../../../src/engine/dispatch/admit/shard-router.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { STATUS } from '../../../../src/features/raft/raft-memory.ts';
import { seriesAt } from '../../../../src/features/time-series/series-access.ts';
import type { Args } from '../../../../src/resp/args.ts';
import { GENERIC_EVENT, LIFECYCLE_EVENT } from '../../../../src/storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../../src/storage/keyspace/keyspace.ts';
import { LOADING_BITS, PROCESS, STATE } from '../../../../src/storage/shard/shared-memory.ts';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import type { Access, Execution, History, Request } from '../history.ts';
import { LIVES, type Life } from '../server.ts';
import { EPOCH_MS, THREADS } from '../world/machine.ts';
import type { EventLoop, Scheduler } from '../world/scheduler.ts';
import { judgeQuery, observedSteps } from './queries.ts';
import { ABSENT, keyId, type State, type Value, ValueReader } from './values.ts';

/** The start of the DUMP payload of a hash without fields. */
const EMPTY_HASH = '\x04\x00';

/** Arguments are compared by this many of their first bytes. */
const COMPARED_BYTES = 48;
const COMPARED_WORDS = 12;
const SPELLING_ATTEMPTS = 24;
/** The databases that generated commands use. */
const DATABASES = 5;

/** A command of a request. */
interface Part {
  readonly request: Request;
  readonly index: number;
}

let active: Probe | null = null;
/** For the arguments of a split command in one shard (command-parts.ts): the arguments of the whole command. */
const WHOLE_ARGS = new WeakMap<Args, Args>();

export class Probe {
  readonly values = new ValueReader();
  /** The commands whose handlers have run for clients. */
  readonly commands = new Set<string>();
  /** For each key name, the number of write commands that have named it. */
  readonly writes = new Map<string, number>();
  /** Returns true if a request kills the process that is about to run it. */
  isFatal: ((request: Request, life: Life) => boolean) | null = null;
  /** Called after each write of a transaction or a script, under its latches. */
  afterWriteInCompound = (_life: Life): void => {};
  /** Called before each handler that runs for a client, with the keys that the command names. */
  readonly beforeHandler: ((ctx: OperationContext, execution: Execution, command: Command, keys: string[]) => void)[] =
    [];
  isInHandler = false;
  private readonly history: History;
  private readonly scheduler: Scheduler;
  private readonly choice: SeededChoice;
  private readonly parts = new Map<string, Part>();
  private readonly routers = new WeakMap<OperationContext, ShardRouter>();
  /** The indexes of the commands that each execution has run. */
  private readonly indexes = new WeakMap<Execution, Set<number>>();
  /** For each thread, the executions of its running operation. */
  private readonly unpublishedOf = new Map<EventLoop | null, Execution[]>();

  constructor(history: History, scheduler: Scheduler, choice: SeededChoice) {
    this.history = history;
    this.scheduler = scheduler;
    this.choice = choice;
  }

  /** Observes the servers while `run` runs. */
  during(run: () => void): void {
    active = this;
    try {
      run();
    } finally {
      active = null;
    }
  }

  get horizonMs(): number {
    return EPOCH_MS + this.scheduler.nowMs + this.history.maxClockOffsetMs;
  }

  /** Returns the name with which a request must send a command, or null if all its spellings are in use. */
  spell(request: Request, index: number, words: Words): string | null {
    const isBlocking = COMMANDS.byName(words[0])?.spec.flags.includes('blocking') === true;
    for (let attempt = 0; attempt < SPELLING_ATTEMPTS; attempt++) {
      const name = words[0].replace(/[A-Z]/g, (letter) => (this.choice.chance(0.5) ? letter.toLowerCase() : letter));
      if (name === name.toLowerCase() || name === name.toUpperCase()) continue;
      const text = identityOf([name, ...words.slice(1, COMPARED_WORDS)], isBlocking);
      const user = this.parts.get(text)?.request;
      if (user !== undefined && (user.replies === null || attempt < SPELLING_ATTEMPTS / 2)) continue;
      this.parts.set(text, { request, index });
      return name;
    }
    return null;
  }

  readAll(life: Life): State {
    life.acceptor!.access.followPools();
    return this.values.readAll(life.acceptor!.access.spaces);
  }

  /** Records the data that a process has loaded, unless that is known. */
  recordLoaded(life: Life): void {
    life.loaded ??= { state: this.readAll(life), seq: this.history.nextSeq(), horizonMs: this.horizonMs };
    this.recordPromotion(life);
  }

  /** Records the data of a replica that has become a master, unless that is known. */
  recordPromotion(life: Life): void {
    if (!life.hasFollowed || life.acceptor!.stream.follows) return;
    // During DEBUG RELOAD, memory has only a part of the data.
    if ((life.acceptor!.access.stateBits() & LOADING_BITS) !== 0) return;
    life.hasFollowed = false;
    life.promoted = { state: this.readAll(life), seq: this.history.nextSeq() };
  }

  // ---- called by the hooks

  runHandler(command: Command, run: DataHandler, ...call: Parameters<DataHandler>): void {
    const [ctx, args, reply] = call as unknown as [OperationContext, Args, Parameters<DataHandler>[2]];
    const life = this.currentLife();
    if (life !== null && ctx.origin.obeysUpstream) life.recordReceivedData();
    if (life === null || ctx.isRecord || this.isInHandler) return run(...call);
    this.recordLoaded(life);
    this.commands.add(command.fullName);
    const execution = this.executionOf(life, ctx, command, args);
    // Only the operator sends FLUSHSLOT, to delete stale copies of another node's keys.
    execution.isMove = command.fullName === 'cluster|flushslot';
    execution.isArrival = execution.request === null && command.fullName === 'restore-asking';
    if (execution.request !== null && this.isFatal?.(execution.request, life)) this.kill(life);
    const { db } = ctx;
    const named = this.keysOf(ctx, command, args);
    for (const listener of this.beforeHandler) listener(ctx, execution, command, named);
    if (command.isWrite) for (const key of named) this.writes.set(key, (this.writes.get(key) ?? 0) + 1);
    // The context of a served blocked client has no session.
    const raft = (ctx.session ?? life.workers[0])?.server.features.raft;
    if (!raft || raft.count === 1) execution.regions.add(0);
    else
      for (const key of named)
        execution.regions.add(raft.regionOfShard[ctx.shardOfKey(Buffer.from(key, 'latin1'), 0, key.length)]);
    if (named.length > 0) execution.term ||= termOf(life, ctx, named[0]);
    const isWide = command.spec.keys.length === 0 || Boolean(command.spec.readsUnnamedKeys?.(args));
    const followsLinks = command.spec.group === 'timeseries' || command.spec.usesLinkedKeys !== undefined;
    const keys = followsLinks ? [...named, ...named.flatMap((key) => linkedKeys(ctx, key))] : named;
    const read = (): State => (isWide ? this.values.readAll(ctx.spaces) : this.readKeys(ctx, command, db, keys));
    const isNamed = (id: string): boolean => named.some((key) => id === keyId(db, key));
    const before = read();
    judgeQuery(execution, ctx, command, call[3].stepsResult);
    for (const [id, value] of before) {
      const access = this.access(execution, id, value);
      access.isNamed ||= isNamed(id);
      if (access.isNamed && value.expiresAt === ctx.nowMs) this.history.reach('a command meets an expiry time');
      access.isLinked = followsLinks && !isWide && !access.isNamed;
    }
    const start = reply.pos;
    this.isInHandler = true;
    try {
      run(...call);
    } finally {
      this.isInHandler = false;
    }
    // In a cluster, the sessions of CLIENT ONCE are in the only database.
    if (command.fullName === 'flushall' || (command.fullName === 'flushdb' && life.server.settings['cluster-enabled']))
      for (const one of this.history.requests) one.mayRepeat ||= one.unit.isOnce && one.executions.length > 0;
    execution.hasBlocked = reply.pos === start && (command.flagBits & FLAG.blocking) !== 0;
    if ((command.flagBits & (FLAG.write | FLAG.may_replicate)) === 0) return;
    const after = read();
    for (const id of new Set([...before.keys(), ...after.keys()]))
      this.access(execution, id, ABSENT).after = after.get(id) ?? ABSENT;
    if (ctx.dirty === 0) return;
    if (ctx.ks.arena.capturing()) this.history.reach('a write meets a snapshot');
    for (const id of [...before.keys(), ...after.keys()]) execution.accesses.get(id)!.isWritten = true;
    // As in Redis, PFCOUNT updates its cache without counting as the first write of a script.
    if (command.fullName !== 'pfcount') execution.firstChangeAt ??= [...(this.indexes.get(execution) ?? [])].at(-1);
    if (ctx.isCompound) this.afterWriteInCompound(life);
  }

  /** Returns the steps of a query, with an observer of the keys that they may read. */
  observeSteps(command: Command, steps: Steps<unknown>, ctx: OperationContext, args: Args): Steps<unknown> {
    const named = this.keysOf(ctx, command, args);
    const keys = (): string[] =>
      named.length === 0 ? seriesKeys(ctx) : named.flatMap((key) => [key, ...linkedKeys(ctx, key)]);
    return observedSteps(steps, ctx, () => this.readKeys(ctx, command, ctx.db, keys()));
  }

  /** Records a deletion outside of a handler: an eviction, a step of FT.DROPINDEX with DD, or the end of a move. */
  onDeletion(ctx: OperationContext, ks: Keyspace, db: number, key: Buffer, isEviction: boolean): void {
    const life = this.currentLife();
    if (life === null || this.isInHandler || ctx.isRecord) return;
    this.recordLoaded(life);
    const before = this.values.read(ks, db, key);
    const id = keyId(db, key.toString('latin1'));
    // Expiry signals the deletion of a hash after its last field is gone, and may be a master's first operation.
    for (const state of [life.loaded!.state, life.promoted?.state])
      if (before.payload.startsWith(EMPTY_HASH) && state?.get(id) === before) state.delete(id);
    const execution = this.begin(null, life, ctx);
    execution.isMove = !isEviction && !(ctx.args.count > 0 && ctx.args.equalsIgnoreCase(0, 'ft.dropindex'));
    Object.assign(this.access(execution, id, before), { after: ABSENT, isWritten: true });
  }

  endOperation(isUndone: boolean): void {
    for (const execution of this.unpublished.splice(0))
      execution.isUndone = isUndone && execution.task === this.scheduler.task;
  }

  /** Returns the process whose thread is running, or null. */
  currentLife(): Life | null {
    const loop = this.scheduler.current;
    const thread = loop === null || loop.hasEnded ? undefined : THREADS.get(loop);
    return thread === undefined ? null : (LIVES.get(thread.process) ?? null);
  }

  /** Returns the request of a command that a server holds. */
  requestOf(command: CommandInfo, args: Args): Request | undefined {
    return this.partOf(command, args)?.request;
  }

  private get unpublished(): Execution[] {
    const { current } = this.scheduler;
    if (!this.unpublishedOf.has(current)) this.unpublishedOf.set(current, []);
    return this.unpublishedOf.get(current)!;
  }

  /** Ends the running process, and unwinds the stack of its thread. */
  private kill({ process }: Life): void {
    process.end({ how: 'kill' });
    THREADS.get(this.scheduler.current!)!.mustRun();
  }

  private partOf(command: CommandInfo, args: Args): Part | undefined {
    const words = Array.from({ length: Math.min(args.count, COMPARED_WORDS) }, (_, i) =>
      args.buf.toString('latin1', args.starts[i], Math.min(args.ends[i], args.starts[i] + COMPARED_BYTES)),
    );
    return this.parts.get(identityOf(words, command.parent === null && (command.flagBits & FLAG.blocking) !== 0));
  }

  /** Returns the execution that this call continues, or begins a new one. */
  private executionOf(life: Life, ctx: OperationContext, command: Command, args: Args): Execution {
    const whole = WHOLE_ARGS.get(args);
    const part = this.partOf(command, whole ?? args);
    if (part === undefined) return this.begin(null, life, ctx);
    const last = part.request.executions.at(-1);
    const isRunning = last?.task === this.scheduler.task && !last.isUndone;
    const continues = isRunning && (whole !== undefined || !this.indexes.get(last)!.has(part.index));
    const execution = continues ? last : this.begin(part.request, life, ctx);
    this.indexes.set(execution, (this.indexes.get(execution) ?? new Set<number>()).add(part.index));
    return execution;
  }

  private begin(request: Request | null, life: Life, ctx: OperationContext): Execution {
    const { history, scheduler } = this;
    const execution: Execution = {
      request,
      life,
      seq: history.nextSeq(),
      task: scheduler.task,
      atMs: scheduler.nowMs,
      connectedMs: ctx.session === null ? -Infinity : scheduler.nowMs - (ctx.monotonicMs - ctx.session.createdMs),
      serverMs: ctx.nowMs,
      horizonMs: this.horizonMs,
      isStale:
        life.server.settings['raft-peers'] === undefined
          ? (ctx.process[PROCESS.state] & STATE.replica) !== 0
          : request?.acceptsStale === true && (ctx.isCompound ? isFollower(ctx) : !ctx.writes),
      loadSeq: life.loadSeq,
      regions: new Set(),
      term: 0,
      accesses: new Map(),
      hasBlocked: false,
      isMove: false,
      isArrival: false,
      isUndone: false,
    };
    history.executions.push(execution);
    request?.executions.push(execution);
    if (!ctx.isCompound) this.unpublished.length = 0;
    else this.unpublished.push(execution);
    const what =
      request === null
        ? `${ctx.args.count > 0 ? ctx.args.textPrefix(0, 20) : 'maintenance'} on its own`
        : `#${request.id}`;
    const changed = () => [...execution.accesses].filter(([, one]) => one.before !== one.after).map(([id]) => id);
    const text = () =>
      `runs ${what}${execution.isUndone ? ', and undoes it' : ''}${changed().length > 0 ? `, changing ${changed()}` : ''}`;
    history.note(life.server.name, text, 'data');
    return execution;
  }

  private access({ accesses }: Execution, id: string, before: Value): Access {
    const flags = { isNamed: false, isLinked: false, isWritten: false };
    if (!accesses.has(id)) accesses.set(id, { seq: this.history.nextSeq(), before, after: before, ...flags });
    return accesses.get(id)!;
  }

  private keysOf(ctx: OperationContext, command: Command, args: Args): string[] {
    if (!this.routers.has(ctx)) this.routers.set(ctx, new ShardRouter(ctx, ctx.ks.hasher));
    const router = this.routers.get(ctx)!;
    return Array.from({ length: Math.max(router.keysOf(command, args), 0) }, (_, i) =>
      args.buf.toString('latin1', args.starts[router.keyArgs[i]], args.ends[router.keyArgs[i]]),
    );
  }

  private readKeys(ctx: OperationContext, command: Command, ownDb: number, keys: readonly string[]): State {
    const state: State = new Map();
    const dbs = command.spec.otherDatabase === undefined ? [ownDb] : Array.from({ length: DATABASES }, (_, db) => db);
    for (const key of keys) {
      const bytes = Buffer.from(key, 'latin1');
      const ks = ctx.spaces[ctx.shardOfKey(bytes, 0, bytes.length)];
      for (const db of dbs) if (db < ks.databases) state.set(keyId(db, key), this.values.read(ks, db, bytes));
    }
    return state;
  }
}

/** Returns the keys that the compaction rules of a time series link to it, whether or not they exist. */
function linkedKeys(ctx: OperationContext, key: string): string[] {
  const bytes = Buffer.from(key, 'latin1');
  const ks = ctx.spaces[ctx.shardOfKey(bytes, 0, bytes.length)];
  const series = seriesAt(ks, ks.find(ctx.db, ks.hasher.hash(bytes, 0, bytes.length), bytes, 0, bytes.length));
  if (series === null) return [];
  const { links } = series.store;
  const destinations = links.rulesOf(series.root).map((rule) => links.destinationOf(rule));
  return destinations.concat(links.sourceOf(series.root) ?? []);
}

/** Returns the keys of all time series of the command's database. */
function seriesKeys({ spaces, db }: OperationContext): string[] {
  const keys: string[] = [];
  for (const ks of spaces)
    ks.forEach(db, (entry) => {
      if (seriesAt(ks, entry) === null) return;
      ks.key(entry);
      keys.push(ks.kBuf.toString('latin1', ks.kStart, ks.kEnd));
    });
  return keys;
}

/** Returns true if the running command uses a shard that the member does not lead, as a read-only transaction may. */
function isFollower(ctx: OperationContext): boolean {
  return [...ctx.commandShards].some((shard) => ctx.mayUse(shard) && !ctx.leads(shard));
}

/** Returns the member's term in the region of a key, or 0 outside of a Raft group. */
function termOf({ workers }: Life, ctx: OperationContext, key: string): number {
  const shard = ctx.shardOfKey(Buffer.from(key, 'latin1'), 0, key.length);
  return workers[0]?.server.features.raft?.regionOf(shard).status[STATUS.term] ?? 0;
}

/** Only the name identifies a blocking command, because a follower rewrites its timeout when it resends it. */
function identityOf(words: Words, isBlocking: boolean): string {
  return isBlocking ? words[0] : words.map((word) => word.slice(0, COMPARED_BYTES)).join('\0');
}

// ---- the hooks

for (const command of COMMANDS.byId) {
  const { run } = command;
  if (run === null) continue;
  const observed: DataHandler = (...call) =>
    active === null ? run(...call) : active.runHandler(command, run, ...call);
  for (const form of [command, command.wide]) if (form !== null) Object.assign(form, { run: observed });
}

for (const command of COMMANDS.byId) {
  const { spec } = command;
  const { steps } = spec;
  // The other queries in steps are not repeatable, or check in their handlers that their results still hold.
  if (steps === undefined || spec.group !== 'timeseries') continue;
  const observed: typeof steps = (...call) =>
    active?.observeSteps(command, steps(...call), call[0] as OperationContext, call[1]) ?? steps(...call);
  Object.assign(spec, { steps: observed });
}

const { restorePart } = ShardRouter.prototype;
ShardRouter.prototype.restorePart = function (this: ShardRouter, whole, step, shard, part) {
  WHOLE_ARGS.set(part, whole);
  restorePart.call(this, whole, step, shard, part);
};

const { prototype } = OperationContext;
const { publish, discardEffects, signalKeyEvent } = prototype;
prototype.publish = function (this: OperationContext) {
  active?.endOperation(false);
  return publish.call(this);
};
prototype.discardEffects = function (this: OperationContext) {
  active?.endOperation(true);
  discardEffects.call(this);
};
prototype.signalKeyEvent = function (this: OperationContext, ks, db, buf, start, end, event) {
  signalKeyEvent.call(this, ks, db, buf, start, end, event);
  const isEviction = event === LIFECYCLE_EVENT.evicted;
  // An argument without an event comes from `signalAllKeys`, after a handler such as XCFGSET's, and is not deleted.
  if (isEviction || event === GENERIC_EVENT.del || (event === null && buf !== this.args.buf))
    active?.onDeletion(this, ks, db, Buffer.from(buf.subarray(start, end)), isEviction);
};
