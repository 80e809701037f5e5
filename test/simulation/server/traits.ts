/** Finds seeds by what they draw. A test that names such traits stays valid when the generators change. */
import { isCalm } from './operations/calm-seeds.ts';
import type { Plan } from './plan.ts';

const MAX_SEARCHED_SEEDS = 5000;

/**
 * Returns the topology, `healthy` or `faults`, `calm`, the features, the names of the events, operations and data
 * commands, and each setting of the first server as `name value`.
 */
function traitsOf({ seed, topology, isHealthy, features, servers, rounds }: Plan): Set<string> {
  const steps = rounds.flatMap(({ steps }) => steps);
  const units = steps.flatMap((step) => (step.kind === 'send' ? step.units : []));
  return new Set([
    topology,
    isHealthy ? 'healthy' : 'faults',
    ...(isCalm(seed) ? ['calm'] : []),
    ...features,
    ...steps.flatMap((step) => ('name' in step ? [step.name] : [])),
    ...units.flatMap(({ lines }) => lines.map(([name]) => name.toUpperCase())),
    ...Object.entries(servers[0].settings).map((setting) => setting.join(' ')),
  ]);
}

/** Returns the first seed, beginning with `first`, whose plan has all `needs`. Throws if none is near. */
export function findSeed(first: number, needs: readonly string[], planOf: (seed: number) => Plan): number {
  for (let seed = first; seed < first + MAX_SEARCHED_SEEDS; seed++)
    if (needs.length === 0 || traitsOf(planOf(seed)).isSupersetOf(new Set(needs))) return seed;
  throw new Error(`no seed has the traits ${needs.join(', ')}`);
}
