/** A cluster of simulated nodes in one thread, formed by the commands that redis-cli sends. */
import type { BusCommand, BusReply, BusSettings } from '../../../src/features/cluster/bus/bus-types.ts';
import { SLOTS } from '../../../src/storage/keyspace/slot.ts';
import { VirtualTime } from '../raft/virtual-time.ts';
import { BusInvariants, disagreement } from './bus-invariants.ts';
import { BusNetwork } from './bus-network.ts';
import { BusNode } from './bus-node.ts';
import { EpochChecks } from './epoch-checks.ts';

const SETTINGS: BusSettings = {
  nodeTimeoutMs: 2000,
  pingIntervalMs: 0,
  replicaValidityFactor: 10,
  replicaPingMs: 10_000,
  migrationBarrier: 1,
  allowsReplicaMigration: true,
  requiresFullCoverage: true,
  neverFailsOver: false,
  address: { ip: '', port: 6379, tlsPort: 0, busPort: 16379 },
  hostname: '',
  humanName: '',
  zone: '',
};

export class BusCluster {
  readonly time: VirtualTime;
  readonly nodes: BusNode[] = [];
  readonly network: BusNetwork;
  readonly invariants = new BusInvariants();
  readonly epochs = new EpochChecks();
  private readonly print?: (line: string) => void;
  private lastHost = 0;

  constructor(seed: number, print?: (line: string) => void) {
    this.time = new VirtualTime(seed);
    this.network = new BusNetwork(this.time, this.nodes);
    this.print = print;
  }

  trace(line: string): void {
    this.print?.(
      `${this.time.nowMs.toFixed()} ${this.nodes.reduce((text, { id, ip }) => text.replaceAll(id, ip), line)}`,
    );
  }

  newIp(): string {
    return `10.0.0.${++this.lastHost}`;
  }

  addNode(settings: Partial<BusSettings> = {}): BusNode {
    const node = new BusNode(this, this.newIp(), { ...SETTINGS, ...settings });
    this.nodes.push(node);
    node.start();
    return node;
  }

  /** Forms a cluster. The masters come first, and the replicas are assigned to them round-robin. */
  form(masters: number, replicas: number, settings: Partial<BusSettings> = {}): BusNode[] {
    const nodes = Array.from({ length: masters + replicas }, () => this.addNode(settings));
    const firstSlot = (index: number) => Math.floor((SLOTS * index) / masters);
    for (const [index, node] of nodes.entries()) {
      if (index < masters) this.run(node, { name: 'addslots', slots: [[firstSlot(index), firstSlot(index + 1) - 1]] });
      this.run(node, { name: 'set-config-epoch', epoch: index + 1 });
      if (index > 0) this.meet(node, nodes[0]);
    }
    this.until('all nodes know each other', () => nodes.every((a) => nodes.every((b) => a.recordOf(b))));
    for (let index = masters; index < nodes.length; index++)
      this.run(nodes[index], { name: 'replicate', node: nodes[index % masters].id, hasKeys: false });
    this.settle();
    return nodes;
  }

  meet(node: BusNode, other: BusNode): void {
    this.run(node, { name: 'meet', address: { ...other.settings.address, ip: other.ip } });
  }

  run(node: BusNode, command: BusCommand): BusReply {
    const replies: BusReply[] = [];
    node.ask(command, (reply) => replies.push(reply));
    this.until(`${command.name} is answered`, () => replies.length > 0);
    return replies[0];
  }

  settle(): void {
    this.until('all agree', () => disagreement(this.nodes) === null);
  }

  /** Advances time until `isDone` returns true, and returns the elapsed milliseconds. */
  until(what: string, isDone: () => boolean): number {
    for (let ms = 0; ms < 60_000; ms += 10) {
      if (isDone()) return ms;
      this.time.pass(10);
    }
    throw new Error(`waited in vain until ${what}`);
  }
}
