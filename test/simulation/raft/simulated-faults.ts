/** The faults and operator actions of a run. To add a fault, add an entry. */
import { NOBODY } from '../../../src/features/raft/core/raft-types.ts';
import type { SimulatedGroup } from './simulated-group.ts';
import type { SimulatedProcess } from './simulated-process.ts';

const MAX_NODES = 8;
const TIMEOUTS_MS = [90, 150, 500];

/** `node` is a leader in half of the cases. The fault ends after `ms`. */
type Fault = (group: SimulatedGroup, node: SimulatedProcess, ms: number) => void;

function restartLater(group: SimulatedGroup, node: SimulatedProcess, ms: number): void {
  group.time.after(ms, () => {
    if (group.node(node.id) === node) group.restart(node.id);
  });
}

const FAULTS: Record<string, Fault> = {
  isolation: ({ network }, node, ms) => network.isolate(node.id, ms),
  'one-way loss'({ network, nodes, time }, node, ms) {
    const isDeaf = time.chance(0.5);
    for (const { id } of nodes) network.cut(isDeaf ? id : node.id, isDeaf ? node.id : id, ms);
  },
  'cut link'({ network, nodes, time }, node, ms) {
    const { id } = time.pick(nodes);
    network.cut(node.id, id, ms);
    network.cut(id, node.id, ms);
  },
  partition({ network, nodes, time }, _node, ms) {
    const side = new Set(nodes.filter(() => time.chance(0.5)));
    for (const a of nodes) for (const b of nodes) if (side.has(a) !== side.has(b)) network.cut(a.id, b.id, ms);
  },
  pause({ time, network }, node, ms) {
    node.pausedUntilMs = time.nowMs + ms;
    // If the node is also isolated, it resumes without learning of a new leader.
    if (time.chance(0.5)) network.isolate(node.id, ms + 100);
  },
  crash(group, node, ms) {
    for (const victim of group.time.chance(0.15) ? group.nodes : [node]) {
      victim.crash();
      restartLater(group, victim, group.time.pick([1, ms]));
    }
  },
  'crash between two steps of the disk'(group, node, ms) {
    node.stepsToCrash = group.time.between(1, 12);
    restartLater(group, node, ms);
  },
  'bad disk'(group, node, ms) {
    node.disk.state = group.time.pick(['full', 'failed']);
    group.time.after(ms, () => {
      node.disk.state = 'ok';
      if (hasFailed(node)) restartLater(group, node, 0);
    });
  },
  'low disk space'({ nodes, time }, node, ms) {
    for (const { space } of time.chance(0.3) ? nodes : [node]) {
      space.isLow = true;
      time.after(ms, () => (space.isLow = false));
    }
  },
  'hand-over'(group, node, ms) {
    const { time, network, conditions } = group;
    group.atLeader(time.below(group.wantedRegions), (leader) => {
      leader.handOver(time.pick([NOBODY, node.id]), leader.reportFailure('hand over'));
      if (time.chance(0.5))
        time.after(time.between(0, 6 * conditions.latencyMs), () => network.isolate(leader.core.id, ms));
    });
  },
  // The data must never be lost permanently. So the fault affects only one node at a time, and a restarted node can
  // apply the log entry.
  'log entry that cannot be applied'(group, node, ms) {
    const untilMs = group.time.nowMs + ms;
    node.cannotApply = () =>
      group.time.nowMs < untilMs && group.time.chance(0.3) && !group.nodes.some(hasDiscardedData);
  },
  snapshot({ time, network }, node, ms) {
    if (time.chance(0.5)) network.isolate(node.id, ms);
    node.after(time.between(0, 80), () => time.pick(node.regions.all).saveSnapshot(() => {}));
  },
};

const MEMBER_CHANGES: Record<string, Fault> = {
  join(group) {
    if (group.nodes.length < MAX_NODES && group.leader()) group.join();
  },
  removal: (group, { id }) =>
    group.atLeader(0, (leader) => leader.removeMember(id, leader.reportFailure(`remove ${id}`))),
};

function hasDiscardedData({ isUp, regions }: SimulatedProcess): boolean {
  return isUp && regions.all.some(({ core }) => core.failedIndex > 0);
}

function hasFailed(node: SimulatedProcess): boolean {
  return !node.isUp || node.regions.all.some((region) => region.status.disk === 'failed');
}

/** Gives a node another election timeout, just before a fault that may restart it. */
function changeTimeout(group: SimulatedGroup): void {
  const { id } = group.time.pick(group.nodes);
  group.timeouts.set(id, group.time.pick(TIMEOUTS_MS));
  group.note(`node ${id} is set to an election timeout of ${group.timeouts.get(id)} ms`);
}

/** Injects random faults for `ms` milliseconds of virtual time. Returns the number of faults. */
export function causeFaults(group: SimulatedGroup, ms: number): number {
  const { time, conditions } = group;
  const endMs = time.nowMs + ms;
  let count = 0;
  for (; time.nowMs < endMs; count++) {
    const [name, fault] = time.pick(
      Object.entries(conditions.changesMembers && time.chance(0.3) ? MEMBER_CHANGES : FAULTS),
    );
    const node = (time.chance(0.5) && group.leader(time.below(group.wantedRegions))) || time.pick(group.nodes);
    const lastsMs = Math.floor(Math.min(time.between(10, 700), endMs - time.nowMs));
    group.note(`${name} at node ${node.id} for ${lastsMs} ms`);
    if (conditions.changesTimeouts) changeTimeout(group);
    fault(group, node, lastsMs);
    time.pass(conditions.faultGapMs * time.between(0.05, 2));
  }
  return count;
}

export function endFaults(group: SimulatedGroup): void {
  Object.assign(group.conditions, { lost: 0, late: 0, stalled: 0 });
  group.time.pass(10);
  group.network.heal();
  // After a member removal or a missed split, a bare majority's only copy of the data may be the copy that a node has
  // discarded. Restart such nodes, so that they load the data again.
  const { changesMembers, regions } = group.conditions;
  const mayBeStuck = (node: SimulatedProcess): boolean => (changesMembers || regions > 1) && hasDiscardedData(node);
  for (const node of group.nodes) if (hasFailed(node) || mayBeStuck(node)) group.restart(node.id);
  group.note('the faults are over');
}
