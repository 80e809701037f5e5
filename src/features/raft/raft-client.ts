/** What a member of a Raft group keeps for each client. */

import type { User } from '../../engine/acl/user.ts';
import { ClientState } from '../../engine/api/session/client-state.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { READ_MODE } from './raft-memory.ts';
import { LINK_STATE, outputLimitError, type Relayed } from './relayed.ts';

declare module '../../engine/api/session/client-state.ts' {
  interface ClientStates {
    raft?: RaftClient;
  }
}

/** Is created by `raftClient`. `reset` ends what is relayed, and restores the standard read mode. */
export class RaftClient extends ClientState {
  /** A READ_MODE number. */
  readMode: number = READ_MODE.standard;
  /** The max age of a follower's data, with READ_MODE.stale. */
  staleMs = 0;
  /** The token that a follower must have applied, with READ_MODE.after. */
  afterToken = '';
  /** True once another node has run a data command of this connection. */
  hasUsedOtherNode = false;
  /**
   * The last write that ran on this node is committed when this shard is durable up to this position. The shard is -1
   * before the first.
   */
  lastWriteShard = -1;
  lastWritePosition = 0;
  /** The client's commands at other members, or null if it has none. */
  relayed: Relayed | null = null;
  /** A LINK_STATE number, and the challenge of the link. */
  linkState: number = LINK_STATE.none;
  linkNonce = '';
  /**
   * The rights that a link's client has at its own node, or null if they are not limited. They are the session's
   * `scriptUser`.
   */
  linkRights: { readonly text: string; readonly user: User } | null = null;

  override get isProxied(): boolean {
    return this.relayed !== null;
  }

  override get isBusy(): boolean {
    return this.relayed?.isBusy === true;
  }

  override get isBlocked(): boolean {
    return this.relayed?.isBlocked === true;
  }

  /** A link never times out here: the timeout of the client's own node applies. */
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
    this.relayed?.end();
  }
}

/** Returns the state of a connection, and creates it on first use. */
export function raftClient(session: Session): RaftClient {
  return session.states.raft ?? session.addState('raft', new RaftClient());
}
