/**
 * The Placement of a Raft member: executes commands for the regions that it leads, and passes other commands to the
 * proxy.
 */

import { ERR } from '../../../engine/api/errors.ts';
import { Placement, type StreamTunnel } from '../../../engine/api/session/placement.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { type AdmissionResult, type DispatchResult, RETRY, RUN } from '../../../engine/api/session/verdict.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import type { Engine } from '../../../engine/dispatch/create-worker.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { STATE } from '../../../storage/shard/shared-memory.ts';
import { MODE, type SharedRaftState } from '../raft-memory.ts';
import { redirectsByMoved } from '../raft-settings.ts';
import { LINK_STATE } from '../relayed.ts';
import { DataReplies } from './data-replies.ts';
import { HERE, RegionGate, SEVERAL_REGIONS } from './region-gate.ts';

const NOT_LEADER = 'CLUSTERDOWN This node does not lead the region';
const NO_SPACE = 'NOSPACE The disks of the group are full. Delete keys, or free space on a majority of the members';

/** Forwards commands to the leader (src/features/raft/proxy). */
export interface Relay {
  /**
   * Called for each command before admission. Returns RUN, ANSWERED, PARKED or LATER; after ANSWERED the reply may
   * arrive later.
   */
  take(session: Session, command: CommandInfo | null, args: Args, bits: number): typeof RUN | DispatchResult;
  /** Handles a command for which `take` returned RUN, but which the region gate then did not admit. */
  retry(session: Session, command: CommandInfo, args: Args): typeof RUN | DispatchResult;
  openTunnel: Placement['openTunnel'];
}

/** Decides for each command of a worker whether it runs locally, is forwarded by the relay, or is rejected. */
export class RaftPlacement extends Placement {
  readonly gate: RegionGate;
  readonly ledger: DataReplies;
  /** Without a relay, commands that this node cannot serve get an error. */
  relay: Relay | null = null;
  private readonly raft: SharedRaftState;
  private readonly engine: Engine;

  /** Registers itself as the placement of `engine`, and sets `server.features.raft`. */
  constructor(raft: SharedRaftState, engine: Engine) {
    super();
    this.raft = engine.server.features.raft = raft;
    this.engine = engine;
    this.gate = new RegionGate(raft, engine.executor);
    this.ledger = new DataReplies(raft, engine);
    engine.usePlacement(this);
    engine.useLedger(this.ledger);
  }

  arrive(session: Session, command: CommandInfo | null, args: Args, bits: number): typeof RUN | DispatchResult {
    const verdict = this.relay === null ? RUN : this.relay.take(session, command, args, bits);
    if (verdict === RUN && command !== null) this.ledger.recordArrival(session, command, args);
    return verdict;
  }

  override admit(session: Session, command: CommandInfo, args: Args, bits: number): typeof RUN | DispatchResult {
    const { ctx, dispatcher } = this.engine;
    // During startup, or while a script runs on this thread, leave the rejection to the dispatcher's ordinary gate.
    if ((bits & (STATE.asksPlacement | STATE.loading)) !== STATE.asksPlacement || ctx.inScript) return RUN;
    const region = this.gate.admit(session, command, args);
    if (region === HERE) return RUN;
    if (region !== SEVERAL_REGIONS && this.relay !== null) return this.relay.retry(session, command, args);
    return dispatcher.refuse(session, command, region === SEVERAL_REGIONS ? ERR.CROSS_REGION : NOT_LEADER);
  }

  resume(session: Session, command: CommandInfo, args: Args, bits: number): AdmissionResult | typeof RETRY {
    const client = session.states.raft;
    this.ledger.showRunning(session);
    if (client?.isBusy || client?.linkState === LINK_STATE.refused || client?.receipts?.isOutdated(this.raft))
      return RETRY;
    return (bits & STATE.asksPlacement) === 0 || this.gate.admit(session, command, args) === HERE ? RUN : RETRY;
  }

  override repeat(session: Session): void {
    this.ledger.showRunning(session);
  }

  beginBatch({ states: { raft } }: Session): boolean {
    if (raft === undefined) return true;
    return raft.relayed === null && raft.linkState !== LINK_STATE.refused && !raft.receipts?.isOutdated(this.raft);
  }

  /** Joins the writes of a relay link, so that they share one receipt. A receipt is as large as a short write. */
  override joinsWrites({ states }: Session): boolean {
    return this.raft.count === 1 && Boolean(states.raft?.receipts);
  }

  override replyTagOf({ states }: Session, reply: ReplyWriter): string {
    return states.raft?.receipts?.tagOfNext(reply) ?? '';
  }

  override refuseGrowth(): string | null {
    const { regions, count } = this.raft;
    // All regions are on the same disks, so it does not matter which one the command uses.
    for (let i = 0; i < count; i++) if (regions[i].isGroupFull && regions[i].mode === MODE.leading) return NO_SPACE;
    return null;
  }

  override openTunnel(session: Session, commands: readonly (readonly string[])[]): StreamTunnel | null {
    return this.relay?.openTunnel(session, commands) ?? null;
  }

  override get sendsRedirects(): boolean {
    return redirectsByMoved(this.engine.server.settings);
  }

  override get hasRegions(): boolean {
    return this.raft.count > 1;
  }

  override mayUse(shard: number): boolean {
    return this.raft.count === 1 || this.gate.admitted[this.raft.regionOfShard[shard]] !== 0;
  }

  override leads(shard: number): boolean {
    return this.raft.leads(shard);
  }

  override get leadsAny(): boolean {
    return this.raft.leadsAny;
  }

  override follows(shard: number): boolean {
    return this.raft.regionOf(shard).mode === MODE.following;
  }

  override isLoading(shard: number): boolean {
    return this.raft.regionOf(shard).mode === MODE.loading;
  }
}
