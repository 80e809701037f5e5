import { expect, test } from 'vitest';
import { TopologyView } from '../../../../src/features/cluster/commands/topology-view.ts';
import { WorkerNodes } from '../../../../src/features/cluster/commands/worker-nodes.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';
import { createSlotMap } from '../../../../src/storage/keyspace/slot.ts';
import { createTopologyMemory, openTopology } from '../../../../src/storage/shard/topology.ts';
import { decodeReply } from '../../../support/reply-reader.ts';

function addresses(count: number, name = '') {
  return Array.from({ length: count }, (_, node) => ({ ip: name, hostname: name, port: 7001 + node, tlsPort: 0 }));
}

function workerNodes(shardOfSlot: Uint8Array, owners: number[]): WorkerNodes {
  let ids = 0;
  return new WorkerNodes(shardOfSlot, owners, () => `id${ids++}`);
}

test('for any shard owners, each slot maps to its worker, and one fixed node counts the keys of each shard', () => {
  // Each shard has exactly one slot.
  const slots = [0, 1, 2, 3, 4];
  const first = [0, 1, 2, 0, 1];
  const nodes = workerNodes(Uint8Array.from(slots), first);
  for (let choice = 0; choice < 4 ** slots.length; choice++) {
    const owners = slots.map((shard) => (choice >> (2 * shard)) & 3);
    const { nodes: table, shares } = nodes.update(owners, addresses(4), 4);
    const nodeOf = slots.map((slot) => table.findIndex((node) => node.slots.some(([a, b]) => a <= slot && slot <= b)));
    expect(nodeOf.map((node) => nodes.workerOf(node, owners, 4))).toEqual(owners);
    expect(slots.flatMap((shard) => [...new Set(nodeOf)].filter((node) => shares[node].counts[shard]))).toEqual(first);
    expect(slots.every((shard) => shares[nodeOf[shard]].hasOwned[shard])).toBe(true);
  }
});

test('node ids are stable, and epochs rise only for nodes whose slots change', () => {
  const nodes = workerNodes(Uint8Array.of(0, 1, 2, 3), [0, 1, 2, 0]);
  const epochs = (owners: number[]) =>
    nodes.update(owners, addresses(3), 3).nodes.map(({ id, epoch }) => `${id}:${epoch}`);
  expect(epochs([0, 1, 2, 0])).toEqual(['id0:1', 'id2:2', 'id4:3']);
  expect(epochs([0, 1, 2, 2])).toEqual(['id0:4', 'id2:2', 'id4:5']);
});

test('the largest topology fits, and a reader sees each change', () => {
  const owners = Array.from({ length: 256 }, (_, shard) => shard % 60);
  const nodes = workerNodes(new Uint8Array(createSlotMap(256)), owners);
  const memory = createTopologyMemory();
  const reader = openTopology(memory);
  expect(reader.read()).toBeNull();
  for (const name of ['\x01'.repeat(255), 'short']) {
    expect(openTopology(memory).write(nodes.update(owners, addresses(60, name), 60))).toBe(true);
    expect(reader.read()!.nodes[59].hostname).toBe(name);
  }
});

test('CLUSTER NODES, INFO and SLOTS replies reflect replicas and failed nodes', () => {
  const topology = workerNodes(new Uint8Array(createSlotMap(1)), [0]).update([0], addresses(3), 3);
  const [master, replica, failed] = topology.nodes;
  replica.master = failed.master = master.id;
  master.health = failed.health = 'fail';
  const view = new TopologyView(topology, { node: 1, ip: '::1', isTls: false, endpointType: 'ip' });
  expect(view.nodes.map((node) => view.lineOf(node))).toEqual([
    'id0 ::1:7001@0 master,fail - 0 0 1 disconnected 0-16383',
    'id2 ::1:7002@0 myself,slave id0 0 0 2 connected',
    'id4 ::1:7003@0 slave,fail id0 0 0 3 disconnected',
  ]);
  expect(view.infoText()).toMatch(/cluster_state:fail.*cluster_slots_fail:16384/s);
  const reply = new ReplyWriter(1024);
  view.replySlots(reply);
  expect(decodeReply(reply.buf.subarray(0, reply.pos))).toEqual([
    [0, 16383, ['::1', 7001, 'id0', []], ['::1', 7002, 'id2', []]],
  ]);
});
