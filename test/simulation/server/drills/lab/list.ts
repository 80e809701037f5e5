/**
 * The drills that need only one server, the *lab*. They cover its files, the admission of commands, its limits and its
 * statistics. Nothing else happens in the lab, so each reply, counter, file and log line is known exactly.
 */
import { SeededChoice } from '../../../../e2e/differential/seeded-choice.ts';
import type { Plan } from '../../plan.ts';
import type { Run } from '../../run.ts';
import { drillPlanOf, drillsOf } from '../list.ts';
import { COMMAND_DRILLS } from './commands.ts';
import { DISK_DRILLS } from './disks.ts';
import { EDGE_DRILLS } from './edges.ts';
import { type Drill, Lab } from './lab.ts';
import { MEMORY_DRILLS } from './memory.ts';
import { REPLACEMENT_DRILLS } from './replacements.ts';
import { SAVE_DRILLS } from './saves.ts';
import { START_DRILLS } from './starts.ts';
import { STATISTICS_DRILLS } from './statistics.ts';
import { VALUE_DRILLS } from './values.ts';
import { WAIT_DRILLS } from './waits.ts';

const LAB_DRILLS: Readonly<Record<string, Drill>> = {
  ...SAVE_DRILLS,
  ...DISK_DRILLS,
  ...REPLACEMENT_DRILLS,
  ...START_DRILLS,
  ...COMMAND_DRILLS,
  ...MEMORY_DRILLS,
  ...STATISTICS_DRILLS,
  ...VALUE_DRILLS,
  ...WAIT_DRILLS,
  ...EDGE_DRILLS,
};

const NAMES = Object.keys(LAB_DRILLS);
const successOf = (name: string): string => `the drill "${name}" ends`;
/** The entries of `History.states` that count the drills. */
export const LAB_STATES = NAMES.map(successOf);

/** Returns the world of a seed's lab drills, which make their own servers. */
export function labPlanOf(seed: number): Plan {
  const plan = drillPlanOf(seed);
  const features = new SeededChoice(seed + 13).chance(0.3) ? (['contention'] as const) : [];
  return { ...plan, topology: 'single', features, servers: [], network: { ...plan.network, latencyMs: 0.1 } };
}

/** The script of a run whose plan comes from `labPlanOf`. */
export async function performLabDrills(run: Run, names = drillsOf(run.plan.seed, NAMES)): Promise<void> {
  for (const name of names) {
    const number = NAMES.indexOf(name);
    const choice = new SeededChoice(run.plan.seed * NAMES.length + number);
    const lab = new Lab(run, name, number, choice);
    await LAB_DRILLS[name](lab, choice);
    lab.end();
    run.history.reach(successOf(name));
  }
}
