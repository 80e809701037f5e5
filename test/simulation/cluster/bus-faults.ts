/** The faults and operator commands that are injected into a simulated cluster. */
import type { BusCommand } from '../../../src/features/cluster/bus/bus-types.ts';
import type { BusCluster } from './bus-cluster.ts';
import type { BusNode } from './bus-node.ts';

/**
 * Injects one fault. A temporary fault passes `forAWhile` the function that undoes it, which is called after a random
 * delay.
 */
type Fault = (cluster: BusCluster, node: BusNode, forAWhile: (end: () => void) => void) => void;

export const BUS_FAULTS: Record<string, Fault> = {
  crash(_, node, forAWhile) {
    node.crash();
    forAWhile(() => node.start());
  },
  'restart at another address'(cluster, node) {
    // Only one node ever changes its address. If all nodes moved at once, none could find the others.
    if (node !== cluster.nodes[1]) return;
    node.crash();
    node.ip = cluster.newIp();
    node.start();
  },
  'restart near the next save or vote'({ time }, node, forAWhile) {
    const awaitsVote = time.chance(0.5);
    node.onOutput = (output) => {
      if (awaitsVote ? output.type !== 'send' || output.packet.type !== 'auth-ack' : output.type !== 'save') return;
      node.onOutput = null;
      time.after(time.between(0, 6), () => {
        node.crash();
        node.start();
      });
    };
    forAWhile(() => (node.onOutput = null));
  },
  'stopped process'(_, node, forAWhile) {
    node.freeze();
    forAWhile(() => node.thaw());
  },
  'stuck worker'(_, node, forAWhile) {
    node.isStuck = true;
    forAWhile(() => (node.isStuck = false));
  },
  'slow disk'({ time }, node, forAWhile) {
    node.saveMs = time.between(50, 3000);
    forAWhile(() => (node.saveMs = 5));
  },
  'clock jump'({ time }, node) {
    node.clockMs += time.between(-1, 1) * time.pick([1000, 20_000, 3_600_000]);
  },
  partition({ network, nodes, time }, node, forAWhile) {
    network.isolate(node, ...nodes.filter(() => time.chance(0.25)));
    forAWhile(() => network.isolate());
  },
  'one-way cuts'({ network, nodes, time }, _, forAWhile) {
    const unheard = new Map(nodes.map((node) => [node, nodes.filter(() => time.chance(0.3))]));
    network.isCut = (from, to) => unheard.get(to)!.includes(from);
    forAWhile(() => network.isolate());
  },
  'lost packets'({ network, time }, _, forAWhile) {
    network.lossShare = time.between(0, 0.4);
    forAWhile(() => (network.lossShare = 0));
  },
  'late packets'({ network, time }, _, forAWhile) {
    network.lateShare = time.between(0, 0.4);
    forAWhile(() => (network.lateShare = 0));
  },
  'manual failover'({ time }, node) {
    node.ask({ name: 'failover', mode: time.pick(['default', 'default', 'force', 'takeover'] as const) });
  },
  'hand-over'({ nodes, time }, node) {
    node.ask({ name: 'hand-over', node: time.pick(nodes).id });
  },
  'rival candidates'({ nodes }) {
    for (const node of nodes) node.ask({ name: 'failover', mode: 'force' });
  },
  'slot move'({ nodes, time }) {
    const masters = nodes.filter((node) => node.takesWrites);
    const [source, target] = [time.pick(masters), time.pick(masters)];
    if (source === target) return;
    const [slot] = time.pick(source.slots);
    inTurn([
      [target, { name: 'setslot-importing', slot, node: source.id }],
      [source, { name: 'setslot-migrating', slot, node: target.id }],
      [target, { name: 'setslot-node', slot, node: target.id, hasKeys: true }],
    ]);
  },
};

function inTurn([first, ...rest]: [BusNode, BusCommand][]): void {
  first?.[0].ask(first[1], (reply) => {
    if ('status' in reply) inTurn(rest);
  });
}
