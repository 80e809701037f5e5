/**
 * Runs one seed: it injects faults while checking safety, then heals the group, which must serve within a time limit.
 */
import { drawConditions } from './conditions.ts';
import { SimulatedClients } from './simulated-clients.ts';
import { causeFaults, endFaults } from './simulated-faults.ts';
import { SimulatedGroup } from './simulated-group.ts';
import { type NodeDeps, SHARDS } from './simulation-parts.ts';
import { VirtualTime } from './virtual-time.ts';

const FAULTS_MS = 6000;
const CLIENTS = 5;

/** Counts what the runs have exercised. */
export class Coverage {
  seeds = 0;
  answers = 0;
  faults = 0;
  elections = 0;
  rebuilds = 0;
  snapshots = 0;
  installs = 0;
  splits = 0;
  repairs = 0;
}

/** Throws on a violation. `trace` gets the log of the run in either case. */
export function runSeed(seed: number, parts: NodeDeps, coverage: Coverage, trace?: (line: string) => void): void {
  const time = new VirtualTime(seed);
  const group = new SimulatedGroup(time, drawConditions(time), parts);
  const clients = new SimulatedClients(group);
  group.note(JSON.stringify(group.conditions));
  try {
    group.form();
    clients.start(CLIENTS);
    time.after(time.between(0, FAULTS_MS), () => {
      group.wantedRegions = group.conditions.regions;
    });
    coverage.faults += causeFaults(group, FAULTS_MS);
    clients.isStopping = true;
    endFaults(group);
    checkLiveness(group, clients);
    if (group.countNotes('is an old copy') > 0) throw new Error('a sound disk was taken for an old copy');
  } catch (error) {
    const replay = `RAFT_SEED=${seed} RAFT_SEEDS=1 RAFT_TRACE=1 npm run ${parts.script}`;
    throw new Error(`seed ${seed}: ${(error as Error).message}\nreplay: ${replay}`, { cause: error });
  } finally {
    if (trace) group.trace(trace);
  }
  coverage.seeds++;
  coverage.answers += clients.history.filter((call) => call.output !== undefined).length;
  coverage.elections += group.invariants.elections;
  coverage.rebuilds += group.countNotes('loaded again');
  coverage.snapshots += group.countNotes('saved a snapshot');
  coverage.installs += group.countNotes('installed');
  coverage.repairs += group.countNotes('the data is repaired');
  coverage.splits += group.countNotes('split off shards');
}

/** Checks that a bare majority can serve writes, and then that all nodes converge to the same data. */
function checkLiveness(group: SimulatedGroup, clients: SimulatedClients): void {
  const { nodes, time, conditions } = group;
  const minority = conditions.changesMembers ? 0 : (nodes.length - 1) >> 1;
  for (let i = 0; i < minority; i++) time.pick(nodes).crash();
  clients.complete(
    'writes after the faults',
    Array.from({ length: SHARDS }, (_, shard) => clients.newWrite(shard)),
  );
  for (const node of nodes) if (!node.isUp) group.restart(node.id);
  group.until('the clients to stop', () => clients.active === 0);
  // Let late requests and stalled work finish.
  time.pass(500);
  clients.check();
  group.converge();
}
