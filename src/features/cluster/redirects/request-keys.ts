/**
 * Finds the keys of a request: the keys of a command or of all commands of an EXEC, plus the key in which CLIENT ONCE
 * stores the reply.
 */
import type { Session } from '../../../engine/api/session/session.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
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
  /** The request contains at least two distinct keys. */
  hasSeveral: boolean;
}

/** Returns true if the command's key arguments are shard channels, which hash to slots but are not in the keyspace. */
export function namesChannels(command: CommandInfo): boolean {
  return command.spec.group === 'pubsub';
}

/** One instance is reused for all requests. Its fields describe the request last passed to `locate`. */
export class RequestKeys {
  /** The slot of the first key, or NO_SLOT. `locate` sets it. */
  slot = NO_SLOT;
  /** True if another key is in another slot. `locate` sets it. */
  crossesSlots = false;
  /** True if all key arguments of the request are shard channels. `locate` sets it. */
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
   * Determines which keys of the request exist. Call it after `locate`, while holding the latch of `shard`. It is
   * read-only: an expired key counts as missing, but is not deleted.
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
      const queued = multi.wideArgs ?? this.queued;
      for (const one of multi.commands) {
        at = multi.load(at, queued);
        this.visitCommand(one, queued, visit);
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

/**
 * Returns true if this is the top-level request whose reply CLIENT ONCE stores, rather than a command queued or
 * executed within that request.
 */
export function storesReply({ onceNumber, isExecuting, multi }: Session, command: CommandInfo): boolean {
  if (onceNumber <= 0 || isExecuting) return false;
  return multi === null ? command.isWrite || command.isScript : command.runsTransaction;
}
