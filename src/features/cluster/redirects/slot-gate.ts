/**
 * The admission check of cluster mode: decides whether this node serves the slot of a request. The verdict is valid as
 * long as the state word is unchanged (rule "decide under the latch"). In an open (migrating or importing) slot, it
 * also depends on which keys exist locally (rule "open slots are decided under the latch"). The verdict BUSY means that
 * the request waits until its slot is released, or until its keys have been migrated.
 */
import type { Session } from '../../../engine/api/session/session.ts';
import { type AdmissionResult, BUSY, CONFIRM, type Redirect, RUN } from '../../../engine/api/session/verdict.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { FLAG } from '../../../engine/api/spec/spec.ts';
import { flagsWithScript } from '../../../engine/dispatch/admit/gate.ts';
import { ClientSnapshot } from '../../../engine/dispatch/modes/client-views.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
import type { Args } from '../../../resp/args.ts';
import { slotOf } from '../../../storage/keyspace/slot.ts';
import { GENERATION_BITS, STATE } from '../../../storage/shard/shared-memory.ts';
import { ASKING, clusterClient, isAsking, readsReplica } from '../cluster-client.ts';
import { NO_SLOT, namesChannels, RequestKeys, storesReply } from './request-keys.ts';
import { redirection, SLOT_ERROR } from './slot-errors.ts';
import { FREE, type SlotView } from './slot-view.ts';

const FREE_READS = FREE.reads;
const FREE_ALL = FREE.all;
const CHANGING_FLAGS = FLAG.write | FLAG.may_replicate;

function flagsOf(session: Session, command: CommandInfo, args: Args): number {
  const flags = command.runsTransaction
    ? session.multi!.gateFlags(command)
    : flagsWithScript(session.server.scripting, command, args);
  return storesReply(session, command) ? flags | FLAG.write : flags;
}

function runsScripts({ multi }: Session, command: CommandInfo): boolean {
  return command.runsTransaction ? multi!.commands.some(({ isScript }) => isScript) : command.isScript;
}

/** Checks requests against one worker's view of the slot table. */
export class SlotGate {
  readonly view: SlotView;
  /** The keys of the request last passed to `admit`. */
  readonly keys: RequestKeys;
  private readonly executor: Executor;
  private readonly free: Uint8Array;
  /** The generation of the state word when the view was last synchronized. */
  private generation = -1;

  constructor(view: SlotView, executor: Executor) {
    this.view = view;
    this.free = view.free;
    this.executor = executor;
    this.keys = new RequestKeys(executor);
  }

  /**
   * Updates the view so that it is at least as new as the state word `bits`. The view is not updated while a script
   * runs; other clients get BUSY during that time.
   */
  follow(bits: number): void {
    if ((bits & GENERATION_BITS) === this.generation || this.executor.ctx.inScript) return;
    this.generation = bits & GENERATION_BITS;
    this.view.sync();
  }

  /**
   * Fast path for a single-key command of a client without a mode (`Session.hasMode`). Returns true if the command may
   * run; otherwise `admit` must decide.
   */
  isFree(session: Session, command: CommandInfo, slot: number): boolean {
    const free = this.free[slot];
    return free === FREE_ALL || (free === FREE_READS && readsReplica(session) && !command.isWrite);
  }

  /** Returns the verdict for a command that has just arrived, also one that MULTI will queue. */
  arrive(session: Session, command: CommandInfo | null, args: Args, bits: number): AdmissionResult {
    this.follow(bits);
    if (isAsking(session) && session.multi === null && command?.fullName !== 'client|once') {
      const client = clusterClient(session);
      client.asking = client.asking === ASKING.next ? ASKING.now : ASKING.no;
    }
    if (command === null || !command.arityFits(args.count)) return RUN;
    if (command.oneKey && !session.hasMode) {
      const arg = command.firstKey;
      const slot = args.located === arg ? args.keySlot : slotOf(args.buf, args.starts[arg], args.ends[arg]);
      if (this.isFree(session, command, slot)) return RUN;
    }
    const verdict = this.admit(session, command, args);
    if (verdict !== CONFIRM || (bits & STATE.loading) !== 0 || this.executor.ctx.inScript) return verdict;
    return this.peek(session, command, args);
  }

  /** Returns the verdict according to the view. The command must have the right number of arguments. */
  admit(session: Session, command: CommandInfo, args: Args): AdmissionResult {
    if (command.runsTransaction && session.multi?.aborted !== false) return RUN;
    const { keys } = this;
    keys.locate(session, command, args);
    const { slot } = keys;
    if (slot === NO_SLOT) return this.admitKeyless(session, command);
    if (this.view.owners.ownerOf(slot) === null) return SLOT_ERROR.notServed;
    if (keys.crossesSlots) return SLOT_ERROR.crossSlot;
    if (namesChannels(command)) return this.admitChannels(session, slot);
    const verdict =
      this.free[slot] === FREE_ALL ? RUN : this.admitSlot(session, command, slot, flagsOf(session, command, args));
    const { readView } = session;
    if (typeof verdict === 'string' || !(readView instanceof ClientSnapshot) || readView.slots!.hasAllKeys(slot))
      return verdict;
    return SLOT_ERROR.notInSnapshot;
  }

  /**
   * Returns BUSY for a script that declares no keys while any slot is held: the script may access any slot, and cannot
   * wait once it has started.
   */
  private admitKeyless(session: Session, command: CommandInfo): AdmissionResult {
    return this.view.held.size > 0 && runsScripts(session, command) ? BUSY : RUN;
  }

  /**
   * Returns the verdict for shard channels. The source node serves the channels of an open slot, and replicas serve the
   * channels of their master.
   */
  private admitChannels(session: Session, slot: number): AdmissionResult {
    const { owners } = this.view;
    if (!owners.layout.isUp && !session.server.settings.flag('cluster-allow-pubsubshard-when-down'))
      return SLOT_ERROR.down;
    const isAsked = owners.imports.has(slot) && isAsking(session);
    return isAsked || owners.isMine(slot) || owners.isReplicated(slot) ? RUN : this.refuseMoved(session, slot);
  }

  private admitSlot(session: Session, command: CommandInfo, slot: number, flags: number): AdmissionResult {
    const { owners, held } = this.view;
    const writes = (flags & FLAG.write) !== 0;
    if (!owners.layout.isUp) {
      if (!session.server.settings.flag('cluster-allow-reads-when-down')) return SLOT_ERROR.down;
      if (writes) return SLOT_ERROR.onlyReads;
    }
    if (held.has(slot) && (held.get(slot) || (flags & CHANGING_FLAGS) !== 0)) return BUSY;
    const isMigrating = owners.targets.has(slot);
    const isImporting = owners.imports.has(slot);
    if (command.spec.movesKeys === true)
      return isImporting || owners.isMine(slot) ? RUN : this.refuseMoved(session, slot);
    const isAsked = isAsking(session) || (flags & FLAG.asking) !== 0;
    if (isMigrating) return CONFIRM;
    if (isImporting && isAsked) return command.oneKey && !session.hasMode ? RUN : CONFIRM;
    // SPUBLISH needs no READONLY, also inside a transaction.
    const readsHere = (readsReplica(session) || this.keys.hasOnlyChannels) && !writes && owners.isReplicated(slot);
    return readsHere || owners.isMine(slot) ? RUN : this.refuseMoved(session, slot);
  }

  /**
   * Checks the keys immediately if their latch can be acquired by spinning. This lets MULTI reject a command when it is
   * queued, and sends most ASK replies without waiting.
   */
  private peek(session: Session, command: CommandInfo, args: Args): AdmissionResult {
    if (!this.executor.tryShard(this.keys.shard, true)) return CONFIRM;
    const verdict = this.admitKeys(session, command, args, this.executor.time.enter());
    this.executor.latched.release();
    return typeof verdict === 'string' ? verdict : CONFIRM;
  }

  /**
   * Returns the final verdict, based on which keys exist. Call it after the verdict CONFIRM, while holding the latch of
   * the slot's shard.
   */
  admitKeys(
    session: Session,
    command: CommandInfo,
    args: Args,
    nowMs: number,
  ): Exclude<AdmissionResult, typeof CONFIRM> {
    const { slot, shard } = this.keys;
    const { hasPresent, hasMissing, hasLocked, hasSeveral } = this.keys.presence(session, command, args, nowMs);
    const target = this.view.owners.targets.get(slot);
    if (!hasMissing || (target === undefined && !hasSeveral)) return RUN;
    // Wait for MIGRATE: a key may expire or be evicted while its copy is in flight. After an ASK, the client could
    // reach the target before the copy, which would then overwrite the client's write.
    if (hasLocked) return BUSY;
    // Delay the reply until the key's deletion is durable. If a crash restored the key here, it would hide the client's
    // write on the target.
    this.executor.dependencies.touch(shard);
    return target === undefined || hasPresent ? SLOT_ERROR.tryAgain : redirection('ASK', slot, target, session);
  }

  private refuseMoved(session: Session, slot: number): Redirect {
    return redirection('MOVED', slot, this.view.owners.ownerOf(slot)!, session);
  }
}
