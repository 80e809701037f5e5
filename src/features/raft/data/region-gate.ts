/**
 * Decides whether this node may execute a command under Raft. The check is needed only while STATE.asksPlacement is
 * set, and its result is valid as long as the state word is unchanged (rule "decide under the latch").
 *
 * A command, EXEC or script may use the keys of only one region. Commands on the whole keyspace (DBSIZE, SCAN,
 * FLUSHALL) use several regions, and each region commits its own part. Function libraries belong to region 0.
 */

import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { type CommandInfo, REACH } from '../../../engine/api/spec/command-info.ts';
import { FLAG } from '../../../engine/api/spec/spec.ts';
import { flagsWithScript } from '../../../engine/dispatch/admit/gate.ts';
import type { ShardRouter } from '../../../engine/dispatch/admit/shard-router.ts';
import type { Executor } from '../../../engine/dispatch/run/executor.ts';
import { Args } from '../../../resp/args.ts';
import { sessionKey } from '../../../storage/keyspace/own-keys.ts';
import { followerServes } from '../follower-reads.ts';
import { raftClient } from '../raft-client.ts';
import { MODE, type SharedRaftState, type SharedRegionState } from '../raft-memory.ts';

/** Results of `admit` that are not a region number. */
export const HERE = -1;
export const SEVERAL_REGIONS = -2;
const NO_KEYS = -3;

const CHANGING_FLAGS = FLAG.write | FLAG.may_replicate;

/** Returns false if the transaction contains only commands that access no data, such as INFO and CONFIG. */
function needsData({ multi, watched, onceNumber }: Session): boolean {
  return watched.length > 0 || onceNumber !== 0 || multi!.commands.some((command) => command.usesData);
}

/** Finds the region of a command, and checks that this node can serve it there. */
export class RegionGate {
  /**
   * If true, commands on the whole keyspace use only the regions that this node serves, as cluster clients expect.
   * Otherwise the node must serve all regions.
   */
  sharesKeyspace = false;
  /**
   * Indexed by region: 1 if the running command has been admitted to that region. Valid while STATE.asksPlacement is
   * set.
   */
  readonly admitted: Uint8Array;
  private readonly raft: SharedRaftState;
  private readonly ctx: CommandContext;
  private readonly router: ShardRouter;
  private readonly queued = new Args();

  constructor(raft: SharedRaftState, { ctx, router }: Executor) {
    this.raft = raft;
    this.admitted = new Uint8Array(ctx.spaces.length).fill(1);
    this.ctx = ctx;
    this.router = router;
  }

  /**
   * Checks a well-formed command that is about to execute (not to be queued by MULTI). Returns HERE, SEVERAL_REGIONS,
   * or the number of a region that this node cannot serve now. After HERE, `admitted` marks the regions that the
   * command may use.
   */
  admit(session: Session, command: CommandInfo, args: Args): number {
    const { multi } = session;
    const isExec = command.runsTransaction;
    if (!command.usesData || (isExec && (multi === null || multi.aborted))) return HERE;
    const { admitted } = this;
    const isOnce = session.onceNumber > 0;
    let flags = isExec ? multi!.gateFlags(command) : flagsWithScript(session.server.scripting, command, args);
    if (isOnce) flags |= FLAG.write;
    // Treat commands that report the replication stream like writes, because only the leader has that stream.
    if (isExec && multi!.commands.some(({ spec }) => spec.showsStream)) flags |= FLAG.may_replicate;
    // Read-only admin commands such as DEBUG DIGEST inspect this node's memory, so they always run locally.
    if ((flags & (FLAG.admin | CHANGING_FLAGS)) === FLAG.admin) {
      admitted.fill(1);
      return HERE;
    }
    if (isExec && (flags & CHANGING_FLAGS) === 0 && !needsData(session)) return HERE;
    let region = 0;
    if (this.raft.count > 1) {
      region = isExec ? this.regionOfTransaction(session) : this.addKeys(NO_KEYS, command, args);
      if (isOnce) region = this.addSession(region, session, command);
      if (region === SEVERAL_REGIONS) return SEVERAL_REGIONS;
      admitted.fill(0);
      if (region === NO_KEYS && command.reach !== REACH.keys && command.spec.group !== 'scripting')
        return this.admitKeyspace(session, flags);
      if (region === NO_KEYS) region = 0;
    }
    admitted[region] = 1;
    return this.serves(this.raft.regions[region], session, flags) ? HERE : region;
  }

  private admitKeyspace(session: Session, flags: number): number {
    let missing = HERE;
    let hasAny = false;
    for (const region of this.raft.regionOfShard) {
      const words = this.raft.regions[region];
      if (words.mode === MODE.paused) return region;
      if (this.serves(words, session, flags)) {
        this.admitted[region] = 1;
        hasAny = true;
      } else if (missing === HERE) missing = region;
    }
    return this.sharesKeyspace && hasAny ? HERE : missing;
  }

  private serves(region: SharedRegionState, session: Session, flags: number): boolean {
    if (region.mode === MODE.leading) return true;
    return (
      (flags & CHANGING_FLAGS) === 0 &&
      followerServes(this.raft, region, raftClient(session), session.server.uptimeMs())
    );
  }

  private regionOfTransaction({ multi, watched }: Session): number {
    let region = NO_KEYS;
    for (const { shard } of watched) region = this.addShard(region, shard);
    let at = 0;
    const queued = multi!.wideArgs ?? this.queued;
    for (const command of multi!.commands) {
      at = multi!.load(at, queued);
      if (command.usesData) region = this.addKeys(region, command, queued);
    }
    return region;
  }

  /**
   * Merges the regions of the command's keys into `region`, which is the region of the keys seen so far, NO_KEYS or
   * SEVERAL_REGIONS.
   */
  private addKeys(region: number, command: CommandInfo, args: Args): number {
    const { ctx } = this;
    const hasKeys = command.spec.keys.length > 0;
    // CLUSTER FLUSHSLOT names no key, but changes one shard, which only the leader of its region may do.
    if (!hasKeys && command.isWrite && command.reach === REACH.chosen)
      return this.addShard(region, command.spec.shardChoice!(args, ctx.spaces, ctx.db, ctx.shardOfSlot));
    const keys = hasKeys ? this.router.keysOf(command, args) : 0;
    for (let i = 0; i < keys; i++) {
      const arg = this.router.keyArgs[i];
      region = this.addShard(region, ctx.shardOfKey(args.buf, args.starts[arg], args.ends[arg]));
    }
    return region;
  }

  /** Merges in the region of the session's key, because CLIENT ONCE stores the reply in the same log entry. */
  private addSession(region: number, session: Session, command: CommandInfo): number {
    if (command.reach === REACH.all) return SEVERAL_REGIONS;
    const key = sessionKey(session.onceName, session.user.name);
    return this.addShard(region, this.ctx.shardOfKey(key, 0, key.length));
  }

  private addShard(region: number, shard: number): number {
    const own = this.raft.regionOfShard[shard];
    return region === NO_KEYS || region === own ? own : SEVERAL_REGIONS;
  }
}
