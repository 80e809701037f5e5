/**
 * The entry point of one fault run, started by run-in-namespace.ts. Takes a RunPlan as a JSON argument, and prints a
 * RunResult.
 */
import { pauseFor } from '../../../support/wait-until.ts';
import { FAULTS, MEMBERSHIP, SPLIT } from './group-faults.ts';
import { MachineGroup } from './machine-group.ts';
import type { PacedLoad } from './paced-load.ts';
import { MIN_RATE, type RunResult } from './run-in-namespace.ts';
import { diceFor, pick, type RunPlan } from './run-plan.ts';
import { checkEnd, runAndReport } from './run-process.ts';
import type { Repair } from './switched-network.ts';

const MAX_EXTRA_SECONDS = 600;
/** Server log messages that are counted to show that the faults have exercised these code paths. */
const EFFECTS = {
  'snapshots installed': /installed the leader/g,
  rebuilds: /the data is loaded again/g,
  'disks found full': /the disk is full/gi,
  'disks found failed': /the disk has failed/g,
};

const plan: RunPlan = JSON.parse(process.argv[2]);
const roll = diceFor(plan.seed, 'faults');
const group = new MachineGroup();
const faults: string[] = [];
let deck: string[] = [];

/** Draws a kind of fault. No kind repeats until all have been drawn. */
function drawKind(): string {
  if (deck.length === 0) deck = [...(plan.kinds ?? [...Object.keys(FAULTS), MEMBERSHIP])];
  const [kind] = deck.splice(roll(deck.length), 1);
  return kind === SPLIT && plan.regions === 1 ? drawKind() : kind;
}

/**
 * Injects a fault, preferably at a leader, and returns its repair function. Returns null if other faults already affect
 * all members.
 */
async function begin(kind: string): Promise<Repair | null> {
  const free = group.members.filter(({ isTaken }) => !isTaken);
  const leaders = free.filter((member) => group.leaders.includes(member));
  if (free.length === 0) return null;
  const victim = pick(roll, roll(3) > 0 && leaders.length > 0 ? leaders : free);
  group.note(`${kind}: host ${victim.host}; leaders were ${group.leaders.map(({ host }) => host)}`);
  faults.push(kind);
  return FAULTS[kind]({ group, plan, roll, victim });
}

/** Starts one or two overlapping faults, repairs them, and checks that the group works again. */
async function episode(load: PacedLoad): Promise<void> {
  const kinds = [...new Set(Array.from({ length: 1 + roll(2) }, drawKind))];
  const repairs: (Repair | null)[] = [];
  for (const kind of kinds[1] === MEMBERSHIP ? kinds.reverse() : kinds) {
    repairs.unshift(await begin(kind));
    await pauseFor(roll(2) * roll(2 * plan.electionMs));
  }
  await pauseFor(plan.electionMs + roll(3 * plan.electionMs));
  group.note('repair');
  for (const repair of repairs) await repair?.();
  for (const machine of group.machines) machine.isTaken = false;
  await untilWorking(load);
}

async function untilWorking(load: PacedLoad): Promise<void> {
  await load.untilProgress('without a fault');
  await group.untilLed();
}

async function run(load: PacedLoad): Promise<RunResult> {
  const startMs = performance.now();
  const elapsed = () => (performance.now() - startMs) / 1000;
  const hasTime = () => elapsed() >= plan.seconds && load.answered >= MIN_RATE * plan.seconds;
  // Do not require a leader change in runs with planted faults, which can prevent the other members from winning an
  // election.
  const hasNewLeader = () => group.leaderChanges > 0 || plan.plants !== undefined;
  const isEnough = () => hasTime() && faults.length >= plan.faults && hasNewLeader();
  await untilWorking(load);
  while (!isEnough() && elapsed() < plan.seconds + MAX_EXTRA_SECONDS) await episode(load);
  const totals = { seconds: elapsed(), operations: load.answered, faults, leaderChanges: group.leaderChanges };
  await group.untilAllVote();
  return { ...totals, counts: await checkEnd(group, load, EFFECTS) };
}

await runAndReport(group, plan, run);
