/** The entry point of one operator run. Takes an OperatorPlan as a JSON argument, and prints a RunResult. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { diceFor, pick } from '../fault-runs/run-plan.ts';
import { checkEnd, runAndReport } from '../fault-runs/run-process.ts';
import { ListedGroup } from './listed-group.ts';
import { FATAL_FAULTS, OPERATOR_FAULTS, UPGRADE } from './operator-faults.ts';
import type { OperatorPlan } from './operator-plan.ts';

/** Server log messages that are counted to show that the faults have exercised these code paths. */
const EFFECTS = {
  'members replaced': /replaces node/g,
  'old copies noticed': /its disk is an old copy/g,
  'snapshots installed': /installed the leader/g,
};

const plan: OperatorPlan = JSON.parse(process.argv[2]);
if (plan.kinds.includes(UPGRADE) !== (plan.previous !== undefined))
  throw new Error('A plan has the previous version if, and only if, it has an upgrade.');
// The new mount namespace inherited the mounts of other tests' disks. Unmount these copies, which would prevent those
// tests from unmounting and rechecking their disks.
for (const [path] of readFileSync('/proc/self/mounts', 'utf8').matchAll(/\S*\/skein-disk-\S*/g))
  spawnSync('umount', ['--lazy', path]);
const group = new ListedGroup(plan);

await runAndReport(group, plan, async (load) => {
  const startMs = performance.now();
  await group.untilWhole();
  await load.untilProgress('at the start');
  for (const kind of plan.kinds) {
    const roll = diceFor(plan.seed, kind);
    const victim = pick(roll, roll(2) === 0 ? group.leaders : group.machines);
    group.note(`${kind}; leaders were ${group.leaders.map(({ host }) => host)}`);
    await (OPERATOR_FAULTS[kind] ?? FATAL_FAULTS[kind])({ group, load, plan, roll, victim });
    await group.untilWhole();
    await load.untilProgress(`after the fault "${kind}"`);
  }
  const totals = { seconds: (performance.now() - startMs) / 1000, operations: load.answered };
  const counts = await checkEnd(group, load, EFFECTS);
  await group.untilWhole();
  const { leaderChanges, longestWait } = group;
  return { ...totals, faults: plan.kinds, leaderChanges, longestWait, counts };
});
