/** The per-client state on a member of a Raft group. */

import type { User } from '../../engine/acl/user.ts';
import { ClientState } from '../../engine/api/session/client-state.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { ReceiptWriter } from './failover/receipt-writer.ts';
import { READ_MODE, type SharedRegionState, STATUS } from './raft-memory.ts';
import { LINK_STATE, outputLimitError, type Relayed } from './relayed.ts';

declare module '../../engine/api/session/client-state.ts' {
  interface ClientStates {
    raft?: RaftClient;
  }
}

/**
 * The Raft state of one connection, created by `raftClient`. `reset` closes the relay links and restores the default
 * read mode.
 */
export class RaftClient extends ClientState {
  /** A READ_MODE number. */
  readMode: number = READ_MODE.standard;
  /** The maximum staleness of a follower's data that READ_MODE.stale accepts, in ms. */
  staleMs = 0;
  /** The consistency token whose log indexes a follower must have applied, for READ_MODE.after. */
  afterToken = '';
  /** True once another node has run a data command of this connection. */
  hasUsedOtherNode = false;
  /**
   * The shard and journal position of the connection's last write on this node. That write is committed once the shard
   * is durable up to the position. The shard is -1 before the first write, and after a write that was forwarded.
   */
  lastWriteShard = -1;
  lastWritePosition = 0;
  /** The region of the last write, also of a forwarded one, or -1; and the term of that region at the time. */
  lastWriteRegion = -1;
  lastWriteTerm = 0;
  /** True once the connection has written in several regions. Its last write then does not imply the earlier ones. */
  spansRegions = false;
  /** By shard: the journal position of the last write whose reply CLIENT REPLY has suppressed. */
  silentWrites: number[] | null = null;
  /** The position of the running request in the worker's RequestRing, or -1. */
  requestAt = -1;
  /** The state of the commands relayed to other members, or null if nothing is relayed. */
  relayed: Relayed | null = null;
  /**
   * Whether this connection is a relay link from another member (a LINK_STATE value), and the nonce of the link's
   * authentication challenge.
   */
  linkState: number = LINK_STATE.none;
  linkNonce = '';
  /**
   * For a relay link: the ACL rights of the client on its own node, or null if they are unrestricted. They are used as
   * the session's `scriptUser`.
   */
  linkRights: { readonly text: string; readonly user: User } | null = null;
  /** For a relay link whose member has asked for receipts. The text carries the writer to another worker. */
  receipts: ReceiptWriter | null = null;
  private packedReceipts = '';

  /** Takes over the plain fields of a connection that has moved from another worker. */
  restore(fields: unknown): void {
    Object.assign(this, fields, { requestAt: -1 });
    if (this.packedReceipts !== '') this.receipts = new ReceiptWriter(JSON.parse(this.packedReceipts));
  }

  recordWrite({ number, status }: SharedRegionState, shard = -1, position = 0): void {
    this.spansRegions ||= this.lastWriteRegion >= 0 && this.lastWriteRegion !== number;
    this.lastWriteShard = shard;
    this.lastWritePosition = position;
    this.lastWriteRegion = number;
    this.lastWriteTerm = status[STATUS.term];
  }

  override get isProxied(): boolean {
    return this.relayed !== null;
  }

  override get isBusy(): boolean {
    return this.relayed?.isBusy === true;
  }

  override get isBlocked(): boolean {
    return this.relayed?.isBlocked === true;
  }

  /** A relay link never times out on this node: the idle timeout of the client's own node applies. */
  override get mayTimeOut(): boolean {
    return !this.isBusy && this.linkState === LINK_STATE.none;
  }

  override get canMove(): boolean {
    return this.relayed?.isNeutral !== false;
  }

  override get isClean(): boolean {
    return this.readMode === READ_MODE.standard;
  }

  override get outputLimitError(): string | null {
    return this.linkState === LINK_STATE.none ? null : outputLimitError(this.linkNonce);
  }

  override failLast(error: string): void {
    this.relayed!.failLast(error);
  }

  override endInput(): void {
    this.relayed!.endInput();
  }

  override onOutputSent(): void {
    this.relayed?.onOutputSent();
  }

  override endWatch(): void {
    this.relayed?.endWatch();
  }

  override reset(): void {
    this.relayed?.end();
    this.readMode = READ_MODE.standard;
  }

  override close(): void {
    if (this.receipts !== null) this.packedReceipts = JSON.stringify(this.receipts.options);
    this.relayed?.end();
  }
}

/** Returns the state of a connection, and creates it on first use. */
export function raftClient(session: Session): RaftClient {
  return session.states.raft ?? session.addState('raft', new RaftClient());
}
