/**
 * A *drill* is a short script for new, idle servers. It provokes what random load seldom does, such as a lost step of a
 * protocol or a peer that misbehaves, and checks what the guides promise for that case. Each seed ends with some.
 */
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Plan } from '../plan.ts';
import type { Run } from '../run.ts';
import { drawThresholds } from '../thresholds.ts';
import { COMMON_SETTINGS, draw } from '../workload/settings.ts';
import { Bench, type Drill } from './bench.ts';
import { FEED_DRILLS } from './feed.ts';
import { MIGRATE_DRILLS } from './migrate.ts';
import { DISK_DRILLS } from './raft/disks.ts';
import { FORWARDING_DRILLS } from './raft/forwarding.ts';
import { LEADER_CHANGE_DRILLS } from './raft/leader-changes.ts';
import { MEMBER_DRILLS } from './raft/members.ts';
import { OPERATION_DRILLS } from './raft/operations.ts';
import { REGION_DRILLS } from './raft/regions.ts';
import { MASTER_DRILLS } from './scripted-master.ts';
import { REPLICA_DRILLS } from './scripted-replicas.ts';
import { SLOT_DRILLS } from './slot-migration.ts';

const DRILLS: Readonly<Record<string, Drill>> = {
  ...MIGRATE_DRILLS,
  ...SLOT_DRILLS,
  ...MASTER_DRILLS,
  ...REPLICA_DRILLS,
  ...FEED_DRILLS,
  ...OPERATION_DRILLS,
  ...FORWARDING_DRILLS,
  ...LEADER_CHANGE_DRILLS,
  ...MEMBER_DRILLS,
  ...DISK_DRILLS,
  ...REGION_DRILLS,
};
const NAMES = Object.keys(DRILLS);

const stateOf = (name: string): string => `the drill "${name}" ends`;
/** The entries of `History.states` that count the drills. */
export const DRILL_STATES = NAMES.map(stateOf);

const PLAIN_SETTINGS = {
  ...COMMON_SETTINGS,
  'protected-mode': 'no',
  'io-backend': 'node',
  maxclients: '200',
  save: '',
};
const DRAWN_SETTINGS = { shards: ['1', '2'], workers: ['1', '1', '2'] };

/** Any run of this many seeds performs all drills. A mutant gets more seeds than that (mutants.ts). */
const TURN_SEEDS = 16;

/** Returns those of the drills that a seed performs. */
export function drillsOf(seed: number, names = NAMES): string[] {
  return names.filter((_, i) => i % TURN_SEEDS === seed % TURN_SEEDS);
}

/** Returns the world of a drill. Its delays are short, so that a drill can check the times of timeouts. */
export function drillPlanOf(seed: number, name = drillsOf(seed)[0] ?? NAMES[0]): Plan {
  const choice = new SeededChoice(seed + 11);
  const { topology = 'single', servers, thresholds } = DRILLS[name];
  const common = { ...PLAIN_SETTINGS, ...draw(choice, DRAWN_SETTINGS) };
  const traits = { cores: 4, syncMs: choice.one([0.3, 1]), readAheadBytes: 2 ** 20 };
  return {
    seed,
    topology,
    isHealthy: false,
    features: [],
    servers: servers(choice).map((own) => ({ settings: { ...common, ...own }, traits })),
    pace: { clockReadMs: choice.one([0.0005, 0.002]), wakeMs: choice.one([0.02, 0.2]) },
    network: { latencyMs: choice.one([0.1, 1]), windowBytes: 2 ** 16, splitChance: choice.one([0, 0.5]) },
    thresholds: { ...(choice.chance(0.3) && drawThresholds(choice)), latchedCopyBytes: 16_384, ...thresholds },
    counterLimit: choice.one([0, 2 ** 32]),
    garbageLimitBytes: 2 ** 20,
    clients: [],
    rounds: [],
  };
}

/** The script of a run whose plan comes from `drillPlanOf`. */
export async function performDrill(run: Run, name: string): Promise<void> {
  const { plan, history, topology, servers } = run;
  const bench = new Bench(run, name, new SeededChoice(plan.seed + 12));
  run.log.allowAll('a drill');
  for (const server of servers) history.note(server.name, `has for the drill ${JSON.stringify(server.settings)}`);
  if (DRILLS[name].topology !== undefined) {
    await bench.start(...servers);
    await topology.form!();
    await bench.until('the servers to connect', () => topology.settle());
  }
  await DRILLS[name].script(bench, ...servers);
  await bench.end();
  history.reach(stateOf(name));
}
