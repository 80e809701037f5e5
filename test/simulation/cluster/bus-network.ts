/**
 * Links between simulated nodes. Each link preserves packet order, as TCP does, but packets on different links can be
 * reordered, and packets can be lost.
 */
import type { BusEvent, LinkId } from '../../../src/features/cluster/bus/bus-types.ts';
import type { Packet } from '../../../src/features/cluster/bus/packet.ts';
import type { VirtualTime } from '../raft/virtual-time.ts';
import type { BusNode } from './bus-node.ts';

export interface LinkEnd {
  readonly node: BusNode;
  readonly id: LinkId;
  other: LinkEnd | null;
  /** The arrival time of the last event queued for this end. */
  busyUntil: number;
}

export class BusNetwork {
  lossShare = 0;
  lateShare = 0;
  isCut: (from: BusNode, to: BusNode) => boolean = () => false;
  drops: (packet: Packet, from: BusNode, to: BusNode) => boolean = () => false;
  private readonly time: VirtualTime;
  private readonly nodes: readonly BusNode[];
  private lastAccepted = 0;

  constructor(time: VirtualTime, nodes: readonly BusNode[]) {
    this.time = time;
    this.nodes = nodes;
  }

  heal(): void {
    this.lossShare = this.lateShare = 0;
    this.isCut = this.drops = () => false;
  }

  isolate(...side: BusNode[]): void {
    this.isCut = (from, to) => side.includes(from) !== side.includes(to);
  }

  connects(a: BusNode, b: BusNode): boolean {
    return !this.isCut(a, b) && !this.isCut(b, a);
  }

  dial(node: BusNode, id: LinkId, ip: string): void {
    const near = this.addEnd(node, id);
    const target = this.nodes.find((one) => one.ip === ip);
    if (target === undefined || !this.connects(node, target)) return;
    if (!target.isRunning) return this.deliver(near, { type: 'link-down', link: id });
    const far = this.addEnd(target, --this.lastAccepted);
    near.other = far;
    far.other = near;
    this.deliver(far, { type: 'link-up', link: far.id, remoteIp: node.ip, localIp: ip });
    this.deliver(near, { type: 'link-up', link: id, remoteIp: ip, localIp: node.ip });
  }

  send(node: BusNode, id: LinkId, packet: Packet): void {
    const near = node.ends.get(id);
    if (!near?.other) throw new Error(`${node.ip} sends on link ${id}, which is not up`);
    const far = near.other;
    if (this.isCut(node, far.node) || this.time.chance(this.lossShare) || this.drops(packet, node, far.node)) return;
    if (isOpen(far)) this.deliver(far, { type: 'packet', link: far.id, packet });
    else this.deliver(near, { type: 'link-down', link: id });
  }

  close(node: BusNode, id: LinkId): void {
    const far = node.ends.get(id)?.other;
    node.ends.delete(id);
    if (far && !this.isCut(node, far.node)) this.deliver(far, { type: 'link-down', link: far.id });
  }

  private addEnd(node: BusNode, id: LinkId): LinkEnd {
    const end = { node, id, other: null, busyUntil: 0 };
    node.ends.set(id, end);
    return end;
  }

  private deliver(end: LinkEnd, event: BusEvent): void {
    const { time } = this;
    const delayMs = time.between(0.1, time.chance(this.lateShare) ? 3000 : 2);
    end.busyUntil = Math.max(end.busyUntil + 0.001, time.nowMs + delayMs);
    time.after(end.busyUntil - time.nowMs, () => {
      if (isOpen(end)) end.node.take(event);
    });
  }
}

const isOpen = (end: LinkEnd): boolean => end.node.ends.get(end.id) === end;
