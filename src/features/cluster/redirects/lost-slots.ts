/** Unblocks clients and cancels shard channel subscriptions when this node no longer serves their slot. */
import type { ServerContext } from '../../../engine/api/session/session.ts';
import type { BlockedCommand } from '../../../engine/api/session/waiting.ts';
import type { BlockedClients } from '../../../engine/dispatch/waiting/blocked-clients.ts';
import { slotOf } from '../../../storage/keyspace/slot.ts';
import { readsReplica } from '../cluster-client.ts';
import { redirection, SLOT_ERROR } from './slot-errors.ts';
import type { SlotGate } from './slot-gate.ts';
import type { SlotOwners } from './slot-view.ts';

/** Handles the clients of one worker. A blocked client receives MOVED or CLUSTERDOWN as its reply. */
export class LostSlots {
  private readonly gate: SlotGate;
  private readonly blocked: BlockedClients;
  private readonly server: ServerContext;
  private checked: SlotOwners | null = null;

  constructor(gate: SlotGate, { blocked, server }: { blocked: BlockedClients; server: ServerContext }) {
    this.gate = gate;
    this.blocked = blocked;
    this.server = server;
  }

  /** Checks the clients against the slot table. It is called between commands, when the worker has been woken. */
  check(): void {
    this.gate.view.sync();
    const { owners } = this.gate.view;
    const isNew = owners !== this.checked;
    this.checked = owners;
    // Check on every call while the cluster is down: with cluster-allow-reads-when-down, XREAD can still block although
    // no write can arrive.
    if (isNew || !owners.layout.isUp) this.blocked.endRefused(this.refuse);
    if (isNew) this.unsubscribe();
  }

  private readonly refuse = ({ session, command, args }: BlockedCommand): string | null => {
    const { keys, view } = this.gate;
    const { owners } = view;
    if (!owners.layout.isUp) return SLOT_ERROR.down;
    keys.locate(session, command, args);
    const { slot } = keys;
    const readsHere = readsReplica(session) && !command.isWrite && owners.isReplicated(slot);
    if (readsHere || owners.isMine(slot) || owners.imports.has(slot)) return null;
    const owner = owners.ownerOf(slot);
    return owner === null ? SLOT_ERROR.notServed : redirection('MOVED', slot, owner, session);
  };

  private unsubscribe(): void {
    const { pushes, clients } = this.server;
    const { owners } = this.gate.view;
    const isLost = (name: string): boolean => {
      const slot = slotOf(Buffer.from(name, 'latin1'), 0, name.length);
      return !owners.isMine(slot) && !owners.isReplicated(slot) && !owners.imports.has(slot);
    };
    pushes.endShardChannels(isLost, ({ record, subscriptions }) => {
      const [channels, patterns, shardChannels] = subscriptions!.byTopic;
      clients.subscribed(record, channels.size, patterns.size, shardChannels.size);
    });
  }
}
