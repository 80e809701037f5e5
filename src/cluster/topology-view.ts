/** The topology as one client sees it: the replies of CLUSTER SLOTS, SHARDS, NODES and INFO. */
import { SLOTS } from '../keyspace/slot.ts';
import type { ReplyWriter } from '../resp/reply-writer.ts';
import type { ClusterNode, Topology } from './topology.ts';

export interface Viewer {
  /** Index of the node to which the client has connected. */
  node: number;
  /** The address to which it has connected. */
  ip: string;
  isTls: boolean;
  /** The setting cluster-preferred-endpoint-type. */
  endpointType: string;
}

type Field = [name: string, value: string | number];

export class TopologyView {
  readonly nodes: readonly ClusterNode[];
  readonly myself: ClusterNode;
  private readonly epoch: number;
  private readonly viewer: Viewer;

  constructor(topology: Topology, viewer: Viewer) {
    this.nodes = topology.nodes.map((node) => ({ ...node, ip: node.ip || viewer.ip }));
    this.myself = this.nodes[viewer.node];
    this.epoch = topology.epoch;
    this.viewer = viewer;
  }

  replicasOf(master: ClusterNode): ClusterNode[] {
    return this.nodes.filter((node) => node.master === master.id);
  }

  replySlots(reply: ReplyWriter): void {
    const ranges = this.nodes.flatMap((master) => master.slots.map(([first, last]) => ({ first, last, master })));
    reply.array(ranges.length);
    for (const { first, last, master } of ranges.sort((a, b) => a.first - b.first)) {
      const servers = [master, ...this.replicasOf(master).filter(isOnline)];
      reply.array(2 + servers.length);
      reply.integer(first);
      reply.integer(last);
      for (const node of servers) this.replySlotServer(node, reply);
    }
  }

  private replySlotServer(node: ClusterNode, reply: ReplyWriter): void {
    const { endpointType } = this.viewer;
    reply.array(4);
    if (endpointType === 'unknown-endpoint') reply.null();
    else reply.bulkText(this.endpointOf(node));
    reply.integer(this.portOf(node));
    reply.bulkText(node.id);
    const otherNames = present({ ip: node.ip, hostname: node.hostname }).filter(([name]) => name !== endpointType);
    replyFields(otherNames, reply);
  }

  /** `offset`: of the replication stream. */
  replyShards(offset: number, reply: ReplyWriter): void {
    const masters = this.nodes.filter((node) => node.master === null);
    reply.array(masters.length);
    for (const master of masters) {
      const group = [master, ...this.replicasOf(master)];
      reply.map(2);
      reply.bulkText('slots');
      reply.array(2 * master.slots.length);
      for (const slot of master.slots.flat()) reply.integer(slot);
      reply.bulkText('nodes');
      reply.array(group.length);
      for (const node of group) replyFields(this.fieldsOf(node, offset), reply);
    }
  }

  private fieldsOf(node: ClusterNode, offset: number): Field[] {
    return [
      ...present({ id: node.id, port: node.port, 'tls-port': node.tlsPort, ip: node.ip }),
      ['endpoint', this.endpointOf(node)],
      ...present({ hostname: node.hostname }),
      ['role', node.master === null ? 'master' : 'replica'],
      ['replication-offset', offset],
      ['health', node.health],
    ];
  }

  /** A line of CLUSTER NODES. The times of ping and pong are 0. */
  lineOf(node: ClusterNode): string {
    const address = `${node.ip}:${this.portOf(node)}@${node.busPort ?? 0}${node.hostname === '' ? '' : `,${node.hostname}`}`;
    const flags = [node.master === null ? 'master' : 'slave'];
    if (node === this.myself) flags.unshift('myself');
    if (!isOnline(node)) flags.push('fail');
    const link = isOnline(node) ? 'connected' : 'disconnected';
    const slots = node.slots.map(([first, last]) => (first === last ? first : `${first}-${last}`));
    return [node.id, address, flags.join(), node.master ?? '-', 0, 0, node.epoch, link, ...slots].join(' ');
  }

  infoText(): string {
    const assigned = slotCount(this.nodes);
    const served = slotCount(this.nodes.filter(isOnline));
    const fields = Object.entries({
      cluster_state: served === SLOTS ? 'ok' : 'fail',
      cluster_slots_assigned: assigned,
      cluster_slots_ok: served,
      cluster_slots_pfail: 0,
      cluster_slots_fail: assigned - served,
      cluster_known_nodes: this.nodes.length,
      cluster_size: this.nodes.filter((node) => node.slots.length > 0).length,
      cluster_current_epoch: this.epoch,
      cluster_my_epoch: this.myself.epoch,
      cluster_stats_messages_sent: 0,
      cluster_stats_messages_received: 0,
      total_cluster_links_buffer_limit_exceeded: 0,
    });
    return fields.map(([name, value]) => `${name}:${value}\r\n`).join('');
  }

  private endpointOf(node: ClusterNode): string {
    const { endpointType } = this.viewer;
    if (endpointType === 'ip') return node.ip;
    return endpointType === 'hostname' ? node.hostname || '?' : '';
  }

  private portOf(node: ClusterNode): number {
    return this.viewer.isTls ? node.tlsPort : node.port || node.tlsPort;
  }
}

function isOnline(node: ClusterNode): boolean {
  return node.health === 'online';
}

function slotCount(nodes: readonly ClusterNode[]): number {
  return nodes.flatMap((node) => node.slots).reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

/** The fields that are not '' or 0. */
function present(fields: Record<string, string | number>): Field[] {
  return Object.entries(fields).filter(([, value]) => value !== '' && value !== 0);
}

function replyFields(fields: readonly Field[], reply: ReplyWriter): void {
  reply.map(fields.length);
  for (const [name, value] of fields) {
    reply.bulkText(name);
    if (typeof value === 'number') reply.integer(value);
    else reply.bulkText(value);
  }
}
