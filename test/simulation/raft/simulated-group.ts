/** A group of nodes in one thread, on virtual time. */
import { isVoter } from '../../../src/features/raft/core/members.ts';
import type { LogEntry, NodeAddress, NodeId } from '../../../src/features/raft/core/raft-types.ts';
import { foundGroup } from '../../../src/features/raft/found-group.ts';
import type { Region } from '../../../src/features/raft/region.ts';
import type { Conditions } from './conditions.ts';
import { RaftInvariants } from './raft-invariants.ts';
import { SimulatedNetwork } from './simulated-network.ts';
import { SimulatedProcess } from './simulated-process.ts';
import { type NodeDeps, SHARDS, TIMING } from './simulation-parts.ts';
import type { VirtualTime } from './virtual-time.ts';

/** The group must make progress within this time. */
const TIMEOUT_MS = 40 * TIMING.electionMs;
const LOOK_MS = 10;

const addressOf = (id: NodeId): NodeAddress => ({ host: 'n', port: id, raftPort: id });

export class SimulatedGroup {
  readonly time: VirtualTime;
  readonly conditions: Conditions;
  readonly parts: NodeDeps;
  readonly network = new SimulatedNetwork(this);
  readonly invariants = new RaftInvariants(this);
  /** The newest process of each node, indexed by id - 1. Removed nodes keep running. */
  readonly nodes: SimulatedProcess[] = [];
  readonly notes: { atMs: number; text: string }[] = [];
  /**
   * The configured election timeouts of the nodes, and the vote promises (in ms) that they have stored. Both persist
   * across a restart.
   */
  readonly timeouts = new Map<NodeId, number>();
  readonly storedPromises = new Map<NodeId, number>();
  wantedRegions = 1;
  /** Returns true for log entries that no node can apply, even after a restart. */
  isBadEntry: (entry: LogEntry) => boolean = () => false;
  /** The error of the log entries that cannot be applied. */
  applyError = { message: 'a bad record', lacksMemory: false };

  constructor(time: VirtualTime, conditions: Conditions, parts: NodeDeps) {
    this.time = time;
    this.conditions = conditions;
    this.parts = parts;
  }

  /** Node 1 founds the group, and the others join it. */
  form(): void {
    const founder = this.createNode();
    foundGroup(
      founder.disk.open(0, founder),
      { nodes: [{ id: 1, ...addressOf(1), isVoter: true }] },
      SHARDS,
      null,
      () => founder.start(),
    );
    this.until('a group of one', () => this.leader() !== undefined);
    while (this.nodes.length < this.conditions.nodes) {
      const id = this.join();
      this.until(`node ${id} as a voter`, () => {
        const leader = this.leader()?.regions.get(0);
        if (!leader?.isReadyForTask) return false;
        if (isVoter(leader.status.members, id)) return true;
        if (!leader.core.leadership!.follower(id)) this.add(id);
        return false;
      });
    }
  }

  node(id: NodeId): SimulatedProcess {
    return this.nodes[id - 1];
  }

  /** Returns the node with the highest term among those that serve the region. */
  leader(region = 0): SimulatedProcess | undefined {
    const termOf = (node: SimulatedProcess): number => node.regions.get(region)!.status.term;
    const serving = this.nodes.filter((node) => node.isUp && node.regions.get(region)?.status.serves);
    return serving.sort((a, b) => termOf(b) - termOf(a))[0];
  }

  atLeader(region: number, action: (leader: Region) => void): void {
    const leader = this.leader(region);
    leader?.run(() => action(leader.regions.get(region)!));
  }

  join(): NodeId {
    const node = this.createNode();
    node.start();
    this.add(node.id);
    return node.id;
  }

  restart(id: NodeId): void {
    this.node(id).crash();
    this.note(`node ${id}: starts`);
    this.nodes[id - 1] = new SimulatedProcess(this, id, this.node(id).remains!);
    this.node(id).start();
  }

  until(what: string, isReached: () => boolean): void {
    for (let waitedMs = 0; !isReached(); waitedMs += LOOK_MS) {
      if (waitedMs > TIMEOUT_MS) throw new Error(`waited in vain for ${what}`);
      this.time.pass(LOOK_MS);
    }
  }

  /** Waits until all members vote in all regions and have applied the whole log, and compares their data. */
  converge(): void {
    const regions = Array.from({ length: this.wantedRegions }, (_, number) => number);
    this.until('all members to catch up', () => regions.every((region) => this.isCaughtUp(region)));
    const digests = this.members().map((node) => node.database.digest());
    if (new Set(digests).size > 1) throw new Error(`the members have different data:\n${digests.join('\n')}`);
  }

  members(): SimulatedProcess[] {
    return this.leader()?.regions.all[0].status.members.nodes.map(({ id }) => this.node(id)) ?? [];
  }

  note(text: string): void {
    this.notes.push({ atMs: this.time.nowMs, text });
  }

  trace(print: (line: string) => void): void {
    for (const { atMs, text } of this.notes) print(`${atMs.toFixed(1).padStart(8)} ${text}`);
  }

  countNotes(part: string): number {
    return this.notes.filter(({ text }) => text.includes(part)).length;
  }

  private isCaughtUp(region: number): boolean {
    const goal = this.leader(region)?.regions.get(region)?.status;
    const members = this.members();
    if (goal?.members.nodes.length !== members.length) return false;
    return members.every(({ id, regions }) => {
      const status = regions.get(region)?.status;
      return isVoter(goal.members, id) && status?.applied === goal.lastIndex && status.term === goal.term;
    });
  }

  private createNode(): SimulatedProcess {
    const node = new SimulatedProcess(this, this.nodes.length + 1, this.parts.newDisk());
    this.nodes.push(node);
    return node;
  }

  private add(id: NodeId): void {
    this.atLeader(0, (leader) => leader.addMember(id, addressOf(id), leader.reportFailure(`add node ${id}`)));
  }
}
