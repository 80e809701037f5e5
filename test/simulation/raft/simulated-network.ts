/** Loses, repeats, delays and reorders messages, and cuts links in one direction or both. */
import type { NodeId, SnapshotOffer } from '../../../src/features/raft/core/raft-types.ts';
import type { Region } from '../../../src/features/raft/region.ts';
import type { Done, Peers } from '../../../src/features/raft/region-ports.ts';
import type { SimulatedGroup } from './simulated-group.ts';
import type { SimulatedProcess } from './simulated-process.ts';

type Delivery = (region: Region, process: SimulatedProcess) => void;

const linkOf = (from: NodeId, to: NodeId): number => from * 1024 + to;

export class SimulatedNetwork {
  /** Regions whose messages are all lost. */
  readonly silenced = new Set<number>();
  private readonly group: SimulatedGroup;
  private readonly cutUntilMs = new Map<number, number>();

  constructor(group: SimulatedGroup) {
    this.group = group;
  }

  cut(from: NodeId, to: NodeId, ms = Infinity): void {
    this.cutUntilMs.set(linkOf(from, to), this.group.time.nowMs + ms);
  }

  isolate(id: NodeId, ms = Infinity): void {
    for (const other of this.group.nodes) {
      this.cut(id, other.id, ms);
      this.cut(other.id, id, ms);
    }
  }

  heal(): void {
    this.cutUntilMs.clear();
    this.silenced.clear();
  }

  delayMs(): number {
    const { time, conditions } = this.group;
    return conditions.latencyMs * time.between(0.5, 1.5) + (time.chance(conditions.late) ? time.between(0, 400) : 0);
  }

  peersOf(sender: SimulatedProcess, region: number): Peers {
    return {
      send: (message) => {
        if (sender.isUp) this.group.invariants.checkMessage(sender.regions.get(region)!, message);
        this.carry(sender, message.to, region, 0, (target) => target.receive(message));
      },
      sendSnapshot: (offer, path, done) => this.sendSnapshot(sender, region, offer, sender.disk.readFile(path), done),
      setMembers: () => {},
    };
  }

  private sendSnapshot(sender: SimulatedProcess, region: number, offer: SnapshotOffer, file: Buffer, done: Done): void {
    const takesMs = this.group.time.between(1, 60);
    let hasArrived = false;
    this.carry(sender, offer.to, region, takesMs, (target, { disk }) => {
      if (disk.state !== 'ok') return;
      const path = target.store.newSnapshotPath();
      disk.writeFile(path, file);
      hasArrived = true;
      target.receiveSnapshot(offer, path);
    });
    sender.after(takesMs + 3 * this.delayMs(), () => done(hasArrived ? null : new Error('no answer')));
  }

  private carry(sender: SimulatedProcess, to: NodeId, region: number, extraMs: number, deliver: Delivery): void {
    const { time, conditions } = this.group;
    const isCut = time.nowMs < (this.cutUntilMs.get(linkOf(sender.id, to)) ?? 0) || this.silenced.has(region);
    if (!sender.isUp || isCut || time.chance(conditions.lost)) return;
    const arrive = (): void => {
      const process = this.group.node(to);
      const target = process.regions.get(region);
      if (target) process.run(() => deliver(target, process));
    };
    time.after(extraMs + this.delayMs(), arrive);
    if (time.chance(conditions.repeated)) time.after(extraMs + this.delayMs(), arrive);
  }
}
