/** Scripted scenarios on the simulated cluster. All times are simulated. */
import { describe, expect, test } from 'vitest';
import type { BusOutput, BusSettings } from '../../../src/features/cluster/bus/bus-types.ts';
import { headerOf } from '../../../src/features/cluster/bus/outgoing-packets.ts';
import { FLAG, type Packet } from '../../../src/features/cluster/bus/packet.ts';
import { hasSlot } from '../../../src/features/cluster/bus/slot-ranges.ts';
import { BusCluster } from './bus-cluster.ts';
import type { BusNode } from './bus-node.ts';

const OK = { status: 'OK' };
const NO_EXTENSIONS = { hostname: '', humanName: '', zone: '', groupId: '', forgotten: [] };

/**
 * Forms a cluster of the masters a, b and c, and assigns `replicas` replicas to them round-robin. `replica` is the
 * first replica of a. With four or more replicas, nodes[6] is the second.
 */
function formed(replicas = 3, settings: Partial<BusSettings> = {}) {
  const cluster = new BusCluster(1);
  const [a, b, c, replica] = cluster.form(3, replicas, settings);
  const { time, network, nodes } = cluster;
  time.pass(1000);
  return { cluster, time, network, nodes, a, b, c, replica };
}

function watch(...nodes: BusNode[]): BusOutput[] {
  const outputs: BusOutput[] = [];
  for (const node of nodes) node.onOutput = (output) => outputs.push(output);
  return outputs;
}

const viewsIn = (outputs: BusOutput[]) => outputs.flatMap((output) => (output.type === 'view' ? output.view : []));

function inject(from: BusNode, to: BusNode, packet: Packet): void {
  to.take({ type: 'packet', link: to.state.peers.get(from.id)!.accepted!.id, packet });
}

describe('failures', () => {
  test('the replica with the most data takes over within a second after the timeout', () => {
    const { cluster, time, nodes, a, replica } = formed(4);
    replica.lags = true;
    time.pass(500);
    a.crash();
    expect(cluster.until('a failover', () => nodes[6].takesWrites)).toBeLessThan(3300);
    a.start();
    const outputs = watch(a);
    cluster.settle();
    expect([a, replica].map((node) => node.following?.ip)).toEqual([nodes[6].ip, nodes[6].ip]);
    expect(viewsIn(outputs).some((view) => view.isUp && view.nodes[0].slots.length > 0)).toBe(false);
  });

  test('a master in a minority rejects writes, also after a restart', () => {
    const { cluster, time, network, a } = formed(0, { nodeTimeoutMs: 15_000 });
    network.isolate(a);
    expect(cluster.until('it refuses', () => !a.takesWrites)).toBeLessThan(23_000);
    a.crash();
    const outputs = watch(a);
    a.start();
    time.pass(30_000);
    expect(viewsIn(outputs).some((view) => view.isUp)).toBe(false);
  });

  test('cluster-ping-interval shortens the time between pings', () => {
    const [usual, frequent] = [0, 200].map((pingIntervalMs) => {
      const { time, a } = formed(0, { nodeTimeoutMs: 15_000, pingIntervalMs });
      const outputs = watch(a);
      time.pass(10_000);
      return outputs.filter((output) => output.type === 'send' && output.packet.type === 'ping').length;
    });
    expect(usual).toBeLessThan(15);
    expect(frequent).toBeGreaterThan(50);
  });

  test('a master with a stuck worker is replaced', () => {
    const { cluster, a, replica } = formed();
    a.isStuck = true;
    cluster.until('a failover', () => replica.takesWrites && a.following === replica);
    a.isStuck = false;
    cluster.settle();
  });

  test('neither a slow disk nor a clock jump marks a node as failing', () => {
    const { cluster, time, nodes, a, b } = formed();
    const outputs = watch(...nodes);
    a.saveMs = 20_000;
    cluster.run(a, { name: 'bumpepoch' });
    for (const jumpMs of [3_600_000, -7_200_000]) {
      b.clockMs += jumpMs;
      time.pass(10_000);
    }
    const flags = viewsIn(outputs).flatMap((view) => view.nodes.map((node) => node.flags));
    expect(flags.reduce((x, y) => x | y) & (FLAG.suspected | FLAG.failed)).toBe(0);
  });

  test('a master that becomes a replica announces its new group id and its new role in the same packet', () => {
    const { cluster, time, a, replica } = formed();
    cluster.run(replica, { name: 'reset', isHard: false, hasKeys: false });
    cluster.run(replica, { name: 'meet', address: a.state.myself.address });
    time.pass(5000);
    replica.saveMs = 5000;
    const outputs = watch(replica);
    cluster.run(replica, { name: 'replicate', node: a.id, hasKeys: false });
    time.pass(15_000);
    const claims = outputs
      .flatMap((output) => (output.type === 'send' && 'extensions' in output.packet ? output.packet : []))
      .map(({ header, extensions }) => `${header.master === a.id} ${extensions.groupId === a.state.myself.groupId}`);
    expect([...new Set(claims)]).toEqual(['false false', 'true true']);
  });

  test.each(['no-failover', 'old data'])('a replica with %s takes over only by force', (reason) => {
    const { cluster, time, network, a, replica } = formed();
    if (reason === 'no-failover') replica.configure({ neverFailsOver: true });
    else network.isolate(replica);
    time.pass(40_000);
    a.crash();
    network.heal();
    time.pass(20_000);
    expect(replica.slots).toEqual([]);
    expect(cluster.run(replica, { name: 'failover', mode: 'default' })).toHaveProperty('error');
    cluster.run(replica, { name: 'failover', mode: 'force' });
    cluster.until('a failover', () => replica.takesWrites);
  });

  test('without a majority only TAKEOVER works', () => {
    const { cluster, time, a, b, replica } = formed();
    a.crash();
    b.crash();
    cluster.run(replica, { name: 'failover', mode: 'force' });
    time.pass(20_000);
    expect(replica.slots).toEqual([]);
    cluster.run(replica, { name: 'failover', mode: 'takeover' });
    expect(replica.slots).toEqual(a.slots);
  });

  test.each([
    [{}, 1],
    [{ migrationBarrier: 2 }, 0],
    [{ allowsReplicaMigration: false }, 0],
  ])('with %o, %i spare replicas move to an orphaned master', (settings, moved) => {
    const { time, nodes, c } = formed(5, settings);
    nodes[5].crash();
    time.pass(30_000);
    expect(nodes.filter((node) => node.isRunning && node.following === c).length).toBe(moved);
  });
});

describe('manual failover', () => {
  test('waits for the last write, and the cluster stays up', () => {
    const { cluster, time, nodes, a, replica } = formed();
    const outputs = watch(...nodes);
    replica.lags = true;
    time.pass(500);
    cluster.run(replica, { name: 'failover', mode: 'default' });
    time.pass(2000);
    expect([a.takesWrites, replica.takesWrites]).toEqual([false, false]);
    a.offset++; // A message was published before the pause.
    const ofMaster = watch(a);
    replica.lags = false;
    cluster.until('the roles are swapped', () => a.following === replica);
    expect(ofMaster.map(({ type }) => type).join()).toContain('view,follow,resume');
    cluster.settle();
    expect(viewsIn(outputs).every((view) => view.isUp)).toBe(true);
  });

  test('can be repeated back and forth without delay', () => {
    const { cluster, a, replica } = formed();
    for (const node of [replica, a, replica, a]) {
      cluster.run(node, { name: 'failover', mode: 'default' });
      expect(cluster.until('a failover', () => node.takesWrites)).toBeLessThan(300);
      cluster.settle();
    }
  });

  test('votes that arrive after the write pause has ended do not count', () => {
    const { cluster, time, a, b, c, replica } = formed(3, { nodeTimeoutMs: 15_000 });
    b.saveMs = c.saveMs = 20_000;
    cluster.run(replica, { name: 'failover', mode: 'default' });
    time.pass(50_000);
    expect(cluster.invariants.votes).toBe(3);
    expect([a.takesWrites, replica.takesWrites]).toEqual([true, false]);
  });

  test('a node that hears only from the old master keeps an owner for each slot', () => {
    const { cluster, network, c, replica } = formed();
    const outputs = watch(c);
    network.drops = (packet, from, to) => to === c && (from === replica || packet.type === 'update');
    cluster.run(replica, { name: 'failover', mode: 'default' });
    cluster.until('it knows the winner', () => c.recordOf(replica)!.slots.length > 0);
    expect(viewsIn(outputs).every((view) => view.isUp)).toBe(true);
  });

  test('is not undone by late packets', () => {
    const { cluster, a, c, replica } = formed();
    const late = [a, replica].map((node) => ({ node, header: headerOf(node.state) }));
    cluster.run(replica, { name: 'failover', mode: 'default' });
    cluster.until('c has heard', () => c.recordOf(a)!.master === replica.id);
    for (const { node, header } of late)
      inject(node, c, { type: 'pong', header, gossip: [], extensions: NO_EXTENSIONS });
    expect([c.recordOf(a)!.master, c.recordOf(replica)!.slots]).toEqual([replica.id, replica.slots]);
  });
});

describe('epochs', () => {
  test('the votes of a master and of its successor count as one', () => {
    const { cluster, time, network, nodes, a, b, c, replica } = formed();
    const candidate = nodes[5];
    // `replica` replaces a, but a and the candidate learn only of the new epoch.
    const isKeptFrom = (from: BusNode, to: BusNode) => to === a || (to === candidate && from === replica);
    network.drops = ({ type }, from, to) => {
      if (type === 'auth-req') return to === b || to === c;
      return type !== 'auth-ack' && isKeptFrom(from, to);
    };
    cluster.run(replica, { name: 'failover', mode: 'takeover' });
    cluster.until('the epoch is known', () => candidate.view.currentEpoch === replica.view.currentEpoch);
    replica.saveMs = 3000;
    cluster.run(candidate, { name: 'failover', mode: 'force' });
    time.pass(100);
    network.heal();
    cluster.until('the successor is known', () => candidate.recordOf(replica)!.slots.length > 0);
    expect(cluster.invariants.votes).toBe(1);
    time.pass(3000);
    expect([cluster.invariants.votes, candidate.slots]).toEqual([2, []]);
  });

  test('if two replicas with different views of the masters win one epoch, the smaller id keeps the slots', () => {
    const { cluster, network, nodes, a, b, replica } = formed(7);
    const rivals = [nodes[4], nodes[7]];
    network.isolate(a, b, rivals[0]);
    cluster.run(a, { name: 'bumpepoch' });
    cluster.run(replica, { name: 'failover', mode: 'takeover' });
    cluster.time.pass(100);
    for (const node of rivals) cluster.run(node, { name: 'failover', mode: 'force' });
    cluster.until('both have won', () => rivals.every((node) => node.slots.length > 0));
    expect(rivals[0].view.nodes[0].epoch).toBe(rivals[1].view.nodes[0].epoch);
    network.heal();
    cluster.settle();
    const [smaller, larger] = rivals.sort((x, y) => (x.id < y.id ? -1 : 1));
    expect([larger, b].map((node) => node.following?.ip)).toEqual([smaller.ip, smaller.ip]);
  });
});

describe('slots', () => {
  test('a slot is migrating only once that is saved, and also after a restart', () => {
    const { cluster, time, a, b } = formed(0);
    a.saveMs = 1000;
    a.ask({ name: 'setslot-migrating', slot: 0, node: b.id });
    time.pass(400);
    expect(a.view!.migrating).toEqual([]);
    cluster.until('the slot is migrating', () => a.view!.migrating.length > 0);
    a.crash();
    a.start();
    time.pass(100);
    expect(a.view!.migrating).toEqual([[0, b.id]]);
  });

  test('an imported slot stays open until its new owner has saved it', () => {
    const { cluster, time, a, b } = formed();
    const outputs = watch(a);
    cluster.run(b, { name: 'setslot-importing', slot: 7, node: a.id });
    b.saveMs = 5000;
    b.ask({ name: 'setslot-node', slot: 7, node: b.id, hasKeys: true });
    time.pass(2000);
    expect(b.view.importing).toEqual([[7, a.id]]);
    expect([b.slots, b.recordOf(a)!.slots, a.slots].map((slots) => hasSlot(slots, 7))).toEqual([false, true, true]);
    cluster.until('the source has heard', () => !hasSlot(a.slots, 7));
    expect(b.view.importing).toEqual([]);
    expect(outputs).toContainEqual({ type: 'drop-keys', slots: [[7, 7]] });
  });

  test('a new epoch of the source does not bring back a slot that it gave away', () => {
    const { cluster, time, network, a, b, c } = formed(0);
    network.drops = (packet, from, to) => to === c && (from === b || packet.type === 'update');
    cluster.run(b, { name: 'setslot-importing', slot: 7, node: a.id });
    cluster.run(b, { name: 'setslot-node', slot: 7, node: b.id, hasKeys: true });
    cluster.until('the source has heard', () => !hasSlot(a.slots, 7));
    network.drops = (_, from, to) => (from === b && to === c) || (from === a && to === b);
    cluster.run(a, { name: 'bumpepoch' });
    time.pass(100);
    c.crash();
    c.start();
    network.drops = (_, from) => from === a;
    time.pass(1000);
    network.heal();
    cluster.settle();
    expect(hasSlot(b.slots, 7)).toBe(true);
  });

  test('the replica of a crashed target inherits a claim that only the source received, even if cut off from the source', () => {
    const cluster = new BusCluster(1);
    const { time, network } = cluster;
    // Three of the five masters can elect without the source.
    const [b, a, , , , successor] = cluster.form(5, 1);
    const [[slot]] = a.slots;
    time.pass(1000);
    network.drops = (_, from, to) => (from === b && to !== a) || (from === a && to === successor);
    cluster.run(b, { name: 'take-slots', slots: [[slot, slot]], node: a.id, epoch: 0 });
    cluster.until('the source has heard', () => !hasSlot(a.slots, slot));
    b.crash();
    cluster.until('a failover', () => successor.slots.length > 0);
    expect(hasSlot(successor.slots, slot)).toBe(true);
  });

  test('the replica of a crashed target inherits its first slots, although it missed the claim', () => {
    const { cluster, time, network, a } = formed(0);
    const [target, successor] = [cluster.addNode(), cluster.addNode()];
    for (const node of [target, successor]) cluster.meet(node, a);
    cluster.settle();
    cluster.run(successor, { name: 'replicate', node: target.id, hasKeys: false });
    cluster.settle();
    time.pass(1000);
    network.drops = (_, __, to) => to === successor;
    cluster.run(target, { name: 'take-slots', slots: [[7, 7]], node: a.id, epoch: 0 });
    time.pass(200);
    target.crash();
    time.pass(200);
    network.heal();
    cluster.until('a failover', () => hasSlot(successor.slots, 7));
  });

  test.each([true, false])('a master without slots becomes a replica if migration is allowed: %s', (allows) => {
    const { cluster, a, b, replica } = formed(3, { allowsReplicaMigration: allows });
    expect(cluster.run(b, { name: 'take-slots', slots: a.slots, node: a.id, epoch: 50 })).toEqual(OK);
    cluster.settle();
    expect([a.following?.ip, replica.following?.ip]).toEqual(allows ? [b.ip, b.ip] : [undefined, a.ip]);
  });

  test('a rejected ADDSLOTS changes nothing, and keys found at startup claim unassigned slots', () => {
    const { cluster, a, b } = formed(0);
    cluster.network.isolate(b);
    cluster.time.pass(10);
    cluster.run(b, { name: 'delslots', slots: [[0, 1]] });
    expect(cluster.run(b, { name: 'addslots', slots: [[0, 2]] })).toEqual({ error: 'ERR Slot 2 is already busy' });
    expect(hasSlot(b.slots, 0)).toBe(false);
    cluster.run(b, { name: 'adopt-slots', slots: [[0, 2]] });
    expect([b.slots[0], b.view.importing]).toEqual([[0, 1], [[2, a.id]]]);
  });
});

describe('members', () => {
  test('50 nodes that meet in a chain find each other and get different epochs', () => {
    const cluster = new BusCluster(1);
    const nodes = Array.from({ length: 50 }, () => cluster.addNode({ nodeTimeoutMs: 15_000 }));
    cluster.run(nodes[0], { name: 'addslots', slots: [[0, 16383]] });
    for (let index = 1; index < nodes.length; index++) cluster.meet(nodes[index - 1], nodes[index]);
    cluster.settle();
  });

  test('a handshake with the node itself, a known member or a dead address adds no lasting node entry', () => {
    const { cluster, time, a, b } = formed(0);
    const dead = cluster.addNode();
    dead.crash();
    for (const other of [dead, dead, a, b]) cluster.meet(a, other);
    time.pass(500);
    expect(a.view.nodes.length).toBe(4);
    time.pass(2000);
    expect(a.view.nodes.length).toBe(3);
  });

  test('packets cannot add an unlimited number of nodes, bans or handshakes', () => {
    const { a, b } = formed(0);
    const header = headerOf(b.state);
    const ids = (prefix: string) => Array.from({ length: 5000 }, (_, i) => prefix + String(i).padStart(39, '0'));
    const address = { ...header.address, ip: '10.9.9.9' };
    a.take({ type: 'link-up', link: -1000, remoteIp: address.ip, localIp: a.ip });
    // A stuck node sends no pong. That is needed here, because the simulated network lacks this link.
    a.state.facts.isStuck = true;
    for (const [busPort, sender] of ids('c').slice(0, 1100).entries()) {
      const stranger = { ...header, sender, address: { ...address, busPort } };
      a.take({
        type: 'packet',
        link: -1000,
        packet: { type: 'meet', header: stranger, gossip: [], extensions: NO_EXTENSIONS },
      });
    }
    expect(a.state.peers.size).toBe(2 + 1024);
    const gossip = ids('a').map((id) => ({ id, address, flags: FLAG.master, pingSent: 0, pongReceived: 0 }));
    const forgotten = ids('b').map((id) => ({ id, seconds: 60 }));
    inject(b, a, { type: 'pong', header, gossip, extensions: { ...NO_EXTENSIONS, forgotten } });
    expect([a.state.peers.size, a.state.forgotten.size]).toEqual([4096, 4096]);
  });

  test('FORGET reaches all nodes, and its ban expires', () => {
    const { cluster, time, a, b, c, replica } = formed(1);
    cluster.run(a, { name: 'forget', node: replica.id });
    time.pass(5000);
    expect(cluster.run(b, { name: 'forget', node: replica.id })).toEqual(OK);
    time.pass(61_000);
    for (const node of [a, b, c]) expect(node.recordOf(replica)).toBeUndefined();
    cluster.meet(c, replica);
    cluster.settle();
  });

  test('a replica drops its data on a hard reset, and does not rejoin the cluster', () => {
    const { cluster, time, a, replica } = formed();
    const { id } = replica;
    const outputs = watch(replica);
    cluster.run(replica, { name: 'reset', isHard: true, hasKeys: true });
    time.pass(10_000);
    expect(outputs).toContainEqual({ type: 'promote', dropsData: true });
    expect(replica.disk).toMatchObject({ currentEpoch: 0, nodes: [{ master: null }] });
    expect(a.view.nodes.find((node) => node.id === id)!.flags).toBe(FLAG.replica | FLAG.noAddress | FLAG.failed);
  });

  test.each([true, false])('a message reaches all other nodes, or only its group if sharded: %s', (isSharded) => {
    const { time, nodes, replica } = formed(4);
    const outputs = nodes.map((node) => watch(node));
    replica.take({ type: 'publish', publication: { isSharded, channel: Buffer.from('c'), message: Buffer.from('m') } });
    time.pass(100);
    const counts = outputs.map((list) => list.filter(({ type }) => type === 'deliver').length);
    expect(counts).toEqual(isSharded ? [1, 0, 0, 0, 0, 0, 1] : [1, 1, 1, 0, 1, 1, 1]);
  });

  test('a sharded message of a new master reaches the nodes of its group that do not follow it yet', () => {
    const { time, nodes, replica } = formed(4);
    const outputs = nodes.map((node) => watch(node));
    const publication = { isSharded: true, channel: Buffer.from('c'), message: Buffer.from('m') };
    replica.take({ type: 'command', request: 0, command: { name: 'failover', mode: 'takeover' } });
    replica.take({ type: 'publish', publication });
    time.pass(100);
    const counts = outputs.map((list) => list.filter(({ type }) => type === 'deliver').length);
    expect(counts).toEqual([1, 0, 0, 0, 0, 0, 1]);
  });
});
