/** Finds the region whose leader a command needs. */

import type { Session } from '../../../engine/api/session/session.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import type { ShardRouter } from '../../../engine/dispatch/admit/shard-router.ts';
import type { Args } from '../../../resp/args.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { slotOf } from '../../../storage/keyspace/slot.ts';
import { BUSY_BITS } from '../../../storage/shard/shared-memory.ts';
import { mayHaveLostLastWrite } from '../commands/quorum-wait.ts';
import { HERE, type RegionGate } from '../data/region-gate.ts';
import { raftClient } from '../raft-client.ts';
import { MODE, READ_MODE, type SharedRaftState } from '../raft-memory.ts';
import { redirectsByMoved } from '../raft-settings.ts';
import { LINK_STATE } from '../relayed.ts';
import { ROUTE } from './command-routes.ts';
import type { LeaderRequests } from './leader-requests.ts';
import type { Call } from './request-writer.ts';

/** One instance per worker. Also keeps the gate's `sharesKeyspace` equal to `redirects` when the settings change. */
export class CommandRegions {
  /** True if the setting raft-redirect is `moved`. */
  redirects = false;
  private readonly worker: WorkerThread;
  private readonly raft: SharedRaftState;
  private readonly gate: RegionGate;

  constructor(worker: WorkerThread, gate: RegionGate) {
    this.worker = worker;
    this.raft = worker.server.features.raft!;
    this.gate = gate;
    worker.settings.onChange(() => {
      this.redirects = this.gate.sharesKeyspace = redirectsByMoved(worker.settings);
    });
  }

  /**
   * Returns HERE if the command can run on this node, or else the region whose leader must run it. `bits` is the
   * server's state word.
   */
  find(
    session: Session,
    requests: LeaderRequests | undefined,
    command: CommandInfo,
    route: number,
    args: Args,
    bits: number,
  ): number {
    if (route < ROUTE.data || route === ROUTE.subscribe) return HERE;
    // While a script is busy on this node, run the command here, because SCRIPT KILL is meant for that script.
    if (route >= ROUTE.leader && (bits & BUSY_BITS) !== 0) return HERE;
    if (route === ROUTE.lastWrite && (!this.redirects || raftClient(session).lastWriteRegion >= 0))
      return this.ofLastWrite(session);
    if (route >= ROUTE.leader) return this.withoutKeys(route);
    const isBound = requests !== undefined && (requests.watch === 'open' || requests.snapshot === 'open');
    const { readMode } = raftClient(session);
    // Disable follower reads during WATCH or a snapshot: a stale read after WATCH could miss a change that EXEC does
    // not detect either.
    if (isBound || route === ROUTE.watch) raftClient(session).readMode = READ_MODE.standard;
    const region = this.gate.admit(session, command, args);
    raftClient(session).readMode = readMode;
    if (region >= 0) return region;
    // With an open watch or snapshot at another node, send the command there. This includes commands that fail with
    // CROSSSLOT, which that node then reports.
    return isBound && !this.leads(requests.region) ? requests.region : HERE;
  }

  private leads(region: number): boolean {
    return this.raft.regions[region].mode === MODE.leading;
  }

  private ofLastWrite(session: Session): number {
    // The command then fails, for which it needs no leader.
    if (mayHaveLostLastWrite(session)) return HERE;
    const { lastWriteRegion, linkState } = raftClient(session);
    // On a new relay link, the client's own node has chosen this one for a write that it has sent on an earlier link.
    const isChosen = lastWriteRegion < 0 && linkState !== LINK_STATE.none;
    if (isChosen && this.raft.regionOfShard.some((region) => this.leads(region))) return HERE;
    const region = Math.max(lastWriteRegion, 0);
    return this.leads(region) ? HERE : region;
  }

  private withoutKeys(route: number): number {
    const { regionOfShard } = this.raft;
    // With MOVED redirects, run CLIENT TOKEN here: the leader of region 0 may not know yet what this node has committed
    // in another region.
    if (this.redirects && route === ROUTE.token) return HERE;
    if (this.redirects) return regionOfShard.some((region) => this.leads(region)) ? HERE : 0;
    if (route === ROUTE.token) return regionOfShard.find((region) => !this.leads(region)) ?? HERE;
    return this.leads(0) ? HERE : 0;
  }

  /** Returns the slot of the first key of a command or transaction, or -1 if it has none. */
  slotOf({ multi }: Session, command: CommandInfo, args: Args): number {
    return firstSlot(this.worker.executor.router, multi === null ? [[command, args]] : multi.calls());
  }
}

/** Returns the slot of the first key of well-formed commands, or -1 if they have none. */
export function firstSlot(router: ShardRouter, calls: Iterable<Call>): number {
  for (const [command, args] of calls)
    if (command.usesData && router.keysOf(command, args) > 0)
      return slotOf(args.buf, args.starts[router.keyArgs[0]], args.ends[router.keyArgs[0]]);
  return -1;
}
