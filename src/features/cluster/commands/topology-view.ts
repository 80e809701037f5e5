/** The topology as one client sees it: the replies of CLUSTER SLOTS, SHARDS, NODES, LINKS and INFO. */

import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { SLOTS } from '../../../storage/keyspace/slot.ts';
import { slotsText } from '../../../storage/keyspace/slot-text.ts';
import type { Topology, TopologyNode } from '../../../storage/shard/topology.ts';
import { PACKET_TYPES } from '../bus/packet.ts';
import { countSlots } from '../bus/slot-ranges.ts';
import { type BusStats, type Contact, NO_STATS } from '../bus-status.ts';

export interface Viewer {
  /** The index of the node to which the client has connected. */
  node: number;
  /** The local IP address of the client's connection. */
  ip: string;
  isTls: boolean;
  /** The setting cluster-preferred-endpoint-type. */
  endpointType: string;
}

type Field = [name: string, value: string | number];

/**
 * A snapshot of the topology; later changes are not reflected. Outside cluster mode, a node without an IP address is
 * shown with the address to which the client connected.
 */
export class TopologyView {
  readonly nodes: readonly TopologyNode[];
  readonly myself: TopologyNode;
  private readonly epoch: number;
  private readonly viewer: Viewer;
  private readonly bus: Topology['bus'];
  private readonly stats: BusStats;
  private readonly byMaster: Map<string | null, TopologyNode[]>;

  constructor(topology: Topology, viewer: Viewer, stats = NO_STATS) {
    const { nodes, bus } = topology;
    this.bus = bus;
    this.stats = stats;
    this.nodes = bus === undefined ? nodes.map((node) => ({ ...node, ip: node.ip || viewer.ip })) : nodes;
    this.byMaster = Map.groupBy(this.nodes, (node) => node.master);
    this.myself = this.nodes[viewer.node];
    this.epoch = topology.epoch;
    this.viewer = viewer;
  }

  replicasOf(master: TopologyNode): TopologyNode[] {
    return this.byMaster.get(master.id) ?? [];
  }

  flagsOf(node: TopologyNode): string[] {
    if (node.flags !== undefined) return node.flags;
    const role = node.master === null ? 'master' : 'slave';
    return [...(node === this.myself ? ['myself'] : []), role, ...(isOnline(node) ? [] : ['fail'])];
  }

  private contactOf(node: TopologyNode): Contact {
    const isConnected = this.bus === undefined ? isOnline(node) : node === this.myself;
    return this.stats.contacts[node.id] ?? { pingSent: 0, pongReceived: 0, offset: 0, isConnected };
  }

  private healthOf(node: TopologyNode): string {
    const lacksData = this.bus !== undefined && node.master !== null && this.contactOf(node).offset === 0;
    return isOnline(node) && lacksData ? 'loading' : node.health;
  }

  replySlots(reply: ReplyWriter): void {
    const ranges = this.nodes.flatMap((master) => master.slots.map(([first, last]) => ({ first, last, master })));
    reply.array(ranges.length);
    for (const { first, last, master } of ranges.sort((a, b) => a.first - b.first)) {
      const servers = [master, ...this.replicasOf(master).filter((node) => this.healthOf(node) === 'online')];
      reply.array(2 + servers.length);
      reply.integer(first);
      reply.integer(last);
      for (const node of servers) this.replySlotServer(node, reply);
    }
  }

  private replySlotServer(node: TopologyNode, reply: ReplyWriter): void {
    const { endpointType } = this.viewer;
    reply.array(4);
    if (endpointType === 'unknown-endpoint') reply.null();
    else reply.bulkText(this.endpointOf(node));
    reply.integer(this.portOf(node));
    reply.bulkText(node.id);
    const names: Field[] = [['ip', node.ip], ...present({ hostname: node.hostname })];
    const otherNames = names.filter(([name]) => name !== endpointType);
    replyFields([...otherNames, ...zoneFields(node)], reply);
  }

  /**
   * Groups the nodes for CLUSTER SHARDS: each master with its replicas. A failed master is listed in the group of the
   * replica that replaced it.
   */
  private groups(): TopologyNode[][] {
    const masters = this.nodes.filter((node) => this.flagsOf(node).includes('master'));
    const owners = new Map(masters.filter(hasSlots).map((node) => [node.groupId, node]));
    const headOf = (node: TopologyNode) =>
      isOnline(node) || hasSlots(node) ? node : (owners.get(node.groupId) ?? node);
    return Array.from(Map.groupBy(masters, headOf), ([head, all]) =>
      [head, ...all.filter((node) => node !== head)].flatMap((node) => [node, ...this.replicasOf(node)]),
    );
  }

  /** Writes the reply of CLUSTER SHARDS. `offset` is the offset of this server's replication stream. */
  replyShards(offset: number, reply: ReplyWriter): void {
    const groups = this.groups();
    reply.array(groups.length);
    for (const group of groups) {
      const [master] = group;
      reply.map(2);
      reply.bulkText('slots');
      reply.array(2 * master.slots.length);
      for (const slot of master.slots.flat()) reply.integer(slot);
      reply.bulkText('nodes');
      reply.array(group.length);
      for (const node of group) replyFields(this.fieldsOf(node, offset), reply);
    }
  }

  private fieldsOf(node: TopologyNode, offset: number): Field[] {
    const isOwnOffset = this.bus === undefined || (node === this.myself && node.master === null);
    return [
      ...present({ id: node.id, port: node.port, 'tls-port': node.tlsPort }),
      ['ip', node.ip],
      ['endpoint', this.endpointOf(node)],
      ...present({ hostname: node.hostname }),
      ['role', node.master === null ? 'master' : 'replica'],
      ['replication-offset', isOwnOffset ? offset : this.contactOf(node).offset],
      ['health', this.healthOf(node)],
      ...zoneFields(node),
    ];
  }

  /** Returns the node's line of CLUSTER NODES. */
  lineOf(node: TopologyNode): string {
    const address = `${node.ip}:${this.portOf(node)}@${node.busPort ?? 0}${node.hostname === '' ? '' : `,${node.hostname}`}`;
    const { pingSent, pongReceived, isConnected } = this.contactOf(node);
    return [
      ...[node.id, address, this.flagsOf(node).join(), node.master ?? '-', pingSent, pongReceived, node.epoch],
      isConnected ? 'connected' : 'disconnected',
      ...(hasSlots(node) ? [slotsText(node.slots)] : []),
      ...(node === this.myself ? this.openSlots() : []),
    ].join(' ');
  }

  private openSlots(): string[] {
    const { migrating = [], importing = [] } = this.bus ?? {};
    const texts = new Map<number, string>();
    for (const [slot, source] of importing) texts.set(slot, `[${slot}-<-${source}]`);
    for (const [slot, target] of migrating) texts.set(slot, `[${slot}->-${target}]`);
    return [...texts].sort(([a], [b]) => a - b).map(([, text]) => text);
  }

  replyLinks(reply: ReplyWriter): void {
    reply.array(this.stats.links.length);
    for (const { direction, node, createdMs, unsentBytes } of this.stats.links) {
      const buffer = { 'send-buffer-allocated': unsentBytes, 'send-buffer-used': unsentBytes };
      const events = unsentBytes > 0 ? 'rw' : 'r';
      replyFields(Object.entries({ direction, node, 'create-time': createdMs, events, ...buffer }), reply);
    }
  }

  infoText(): string {
    const assigned = slotCount(this.nodes);
    const served = slotCount(this.nodes.filter(isOnline));
    const suspected = slotCount(this.nodes.filter((node) => isOnline(node) && node.flags?.includes('fail?')));
    const fields = Object.entries({
      cluster_state: (this.bus?.isUp ?? served === SLOTS) ? 'ok' : 'fail',
      cluster_slots_assigned: assigned,
      cluster_slots_ok: served - suspected,
      cluster_slots_pfail: suspected,
      cluster_slots_fail: assigned - served,
      cluster_known_nodes: this.nodes.length,
      cluster_size: this.nodes.filter(hasSlots).length,
      cluster_current_epoch: this.epoch,
      cluster_my_epoch: this.myself.epoch,
      ...packetCounts('sent', this.stats.sent),
      ...packetCounts('received', this.stats.received),
      total_cluster_links_buffer_limit_exceeded: this.stats.overflows,
    });
    return fields.map(([name, value]) => `${name}:${value}\r\n`).join('');
  }

  private endpointOf(node: TopologyNode): string {
    const { endpointType } = this.viewer;
    if (endpointType === 'ip') return node.ip;
    return endpointType === 'hostname' ? node.hostname || '?' : '';
  }

  private portOf(node: TopologyNode): number {
    return this.viewer.isTls ? node.tlsPort : node.port || node.tlsPort;
  }
}

function isOnline(node: TopologyNode): boolean {
  return node.health === 'online';
}

function hasSlots(node: TopologyNode): boolean {
  return node.slots.length > 0;
}

/** Returns a CLUSTER INFO field for each packet type with a non-zero count, and a field for the total. */
function packetCounts(way: 'sent' | 'received', counts: readonly number[]): Record<string, number> {
  const fields: Record<string, number> = {};
  for (const [type, count] of counts.entries())
    if (count > 0) fields[`cluster_stats_messages_${PACKET_TYPES[type]}_${way}`] = count;
  return { ...fields, [`cluster_stats_messages_${way}`]: counts.reduce((sum, count) => sum + count, 0) };
}

function slotCount(nodes: readonly TopologyNode[]): number {
  return nodes.reduce((sum, node) => sum + countSlots(node.slots), 0);
}

/** Returns the fields that are not '' or 0. */
function present(fields: Record<string, string | number>): Field[] {
  return Object.entries(fields).filter(([, value]) => value !== '' && value !== 0);
}

function zoneFields({ zone = '' }: TopologyNode): Field[] {
  return present({ 'availability-zone': zone });
}

function replyFields(fields: readonly Field[], reply: ReplyWriter): void {
  reply.map(fields.length);
  for (const [name, value] of fields) {
    reply.bulkText(name);
    if (typeof value === 'number') reply.integer(value);
    else reply.bulkText(value);
  }
}
