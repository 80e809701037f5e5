/**
 * The operations of calm rounds. Such a round has the usual clients, but no faults, and one operation at a time. To add
 * an operation, add an entry: seeds then draw it, and the fixed seeds must see it succeed.
 */
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Plan, Settings, Step } from '../plan.ts';
import { draw } from '../workload/settings.ts';
import { CLUSTER_OPERATIONS } from './cluster.ts';
import type { Operation } from './operator.ts';
import { PERSISTENCE_OPERATIONS } from './persistence.ts';
import { RAFT_OPERATIONS } from './raft.ts';
import { REPLICATION_OPERATIONS } from './replication.ts';
import { WRONG_COMMANDS } from './wrong-commands.ts';

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  ...PERSISTENCE_OPERATIONS,
  ...REPLICATION_OPERATIONS,
  ...CLUSTER_OPERATIONS,
  ...RAFT_OPERATIONS,
  'wrong commands': WRONG_COMMANDS,
};

/** The chance of each operation in a calm round. One that all topologies have gets more rounds, and a lower chance. */
const CHANCE = { own: 0.8, common: 0.45 };
/** With less, the load alone could break a link or overrun the backlog. */
const AMPLE_SETTINGS = { 'repl-backlog-size': '4mb', 'client-output-buffer-limit': 'replica 256mb 0 0' };
/** No guarantee depends on these settings, so the other seeds spend no draws on them. */
const FREE_SETTINGS = {
  rdbchecksum: ['yes', 'no'],
  'rdb-save-incremental-fsync': ['yes', 'no'],
  'aof-rewrite-incremental-fsync': ['yes', 'no'],
  'replica-lazy-flush': ['yes', 'no'],
  'repl-diskless-sync-delay': ['0', '0', '0', '1'],
  'repl-lag-limit': ['0', '0', '64kb'],
};
const MIN_WINDOW_BYTES = 2 ** 16;

/** Turns the plan of a healthy seed into one calm round. The draws are independent of the rest of the plan. */
export function withOperations(plan: Plan): Plan {
  const choice = new SeededChoice(plan.seed + 7);
  const [{ steps, tailMs }] = plan.rounds;
  const load = steps.filter(({ kind }) => kind !== 'event');
  const operations = Object.entries(OPERATIONS).flatMap(([name, { topologies }]): Step[] => {
    const chance = topologies === undefined || topologies.length > 2 ? CHANCE.common : CHANCE.own;
    if (topologies?.includes(plan.topology) === false || !choice.chance(chance)) return [];
    // Most steps belong to a burst, whose rest then meets the operation.
    return [{ atMs: choice.one(load).atMs, kind: 'operation', name, seed: choice.between(0, 2 ** 30) }];
  });
  return {
    ...plan,
    servers: plan.servers.map((one) => ({ ...one, settings: calmSettings(one.settings, choice) })),
    network: { ...plan.network, windowBytes: Math.max(plan.network.windowBytes, MIN_WINDOW_BYTES) },
    rounds: [{ steps: [...load, ...operations].sort((a, b) => a.atMs - b.atMs), tailMs }],
  };
}

function calmSettings(settings: Settings, choice: SeededChoice): Settings {
  const regions = Number(settings['raft-regions']);
  return {
    ...settings,
    ...draw(choice, FREE_SETTINGS),
    ...('repl-backlog-size' in settings && AMPLE_SETTINGS),
    // The operator waits for each snapshot.
    ...('rdb-key-save-delay' in settings && { 'rdb-key-save-delay': '200' }),
    // A split needs two shards in each region.
    ...(regions > 1 && { shards: String(2 * regions) }),
  };
}
