/**
 * The keys of a request: those of a command, or of all commands of an EXEC, and the key in which CLIENT ONCE stores the
 * reply.
 */
import type { Session } from '../../../engine/api/session/session.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import type { Executor } from '../../../engine/dispatch/executor.ts';
import { Args } from '../../../resp/args.ts';
import { sessionKey } from '../../../storage/keyspace/own-keys.ts';
import { slotOf } from '../../../storage/keyspace/slot.ts';

export const NO_SLOT = -1;
const NO_BYTES = Buffer.alloc(0);

type Visitor = (buf: Buffer, start: number, end: number, command: CommandInfo) => void;

export interface Presence {
  hasPresent: boolean;
  hasMissing: boolean;
  /** MIGRATE has locked one of the keys. */
  hasLocked: boolean;
  /** The request names different keys. */
  hasSeveral: boolean;
}

/** Returns true if the command's keys are shard channels, which have slots but no entries. */
export function namesChannels(command: CommandInfo): boolean {
  return command.spec.group === 'pubsub';
}

/** Is reused for each request: its fields describe the one that `locate` has seen last. */
export class RequestKeys {
  /** The slot of the first key, or NO_SLOT. `locate` sets it. */
  slot = NO_SLOT;
  /** True if another key is in another slot. `locate` sets it. */
  crossesSlots = false;
  /** True if all its keys are shard channels. `locate` sets it. */
  hasOnlyChannels = false;
  private readonly executor: Executor;
  private readonly queued = new Args();

  constructor(executor: Executor) {
    this.executor = executor;
  }

  locate(session: Session, command: CommandInfo, args: Args): void {
    this.slot = NO_SLOT;
    this.crossesSlots = false;
    this.hasOnlyChannels = true;
    this.visitRequest(session, command, args, this.recordSlot);
  }

  private readonly recordSlot: Visitor = (buf, start, end, command) => {
    this.hasOnlyChannels &&= namesChannels(command);
    const slot = slotOf(buf, start, end);
    if (this.slot === NO_SLOT) this.slot = slot;
    else if (slot !== this.slot) this.crossesSlots = true;
  };

  /** The shard of `slot`. It is valid after `locate`. */
  get shard(): number {
    return this.executor.ctx.shardOfSlot[this.slot];
  }

  /**
   * Finds out which keys exist. Call it after `locate`, under the latch of `shard`. It changes nothing: an expired key
   * counts as missing, and stays.
   */
  presence(session: Session, request: CommandInfo, args: Args, nowMs: number): Presence {
    const ks = this.executor.ctx.spaces[this.shard];
    const presence = { hasPresent: false, hasMissing: false, hasLocked: false, hasSeveral: false };
    let first: Buffer | undefined;
    this.visitRequest(session, request, args, (buf, start, end, command) => {
      if (command.namesNoKeys) return;
      first ??= buf.subarray(start, end);
      presence.hasSeveral ||= first.compare(buf, start, end) !== 0;
      presence.hasLocked ||= this.executor.locks.isLocked(buf, start, end);
      const entry = ks.find(0, ks.hasher.hash(buf, start, end), buf, start, end);
      if (entry !== 0 && (ks.expiryOf(entry) < 0 || ks.expiryOf(entry) > nowMs)) presence.hasPresent = true;
      else presence.hasMissing = true;
    });
    return presence;
  }

  private visitRequest(session: Session, command: CommandInfo, args: Args, visit: Visitor): void {
    const { multi } = session;
    if (command.runsTransaction && multi !== null) {
      let at = 0;
      for (const one of multi.commands) {
        at = multi.load(at, this.queued);
        this.visitCommand(one, this.queued, visit);
      }
      this.queued.buf = NO_BYTES;
    } else this.visitCommand(command, args, visit);
    if (!storesReply(session, command)) return;
    const key = sessionKey(session.onceName, session.user.name);
    visit(key, 0, key.length, command);
  }

  private visitCommand(command: CommandInfo, args: Args, visit: Visitor): void {
    const { router } = this.executor;
    const keys = command.spec.keys.length === 0 ? 0 : router.keysOf(command, args);
    for (let i = 0; i < keys; i++) {
      const arg = router.keyArgs[i];
      visit(args.buf, args.starts[arg], args.ends[arg], command);
    }
  }
}

/** Returns true if this is the request that CLIENT ONCE has announced, and not a part of it. */
export function storesReply({ onceNumber, isExecuting, multi }: Session, command: CommandInfo): boolean {
  if (onceNumber <= 0 || isExecuting) return false;
  return multi === null ? command.isWrite || command.isScript : command.runsTransaction;
}
