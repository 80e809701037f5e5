/**
 * `npm run test:long -- cluster-simulate` runs seeds until one fails.
 *
 *   BUS_SEED      the first seed (random)
 *   BUS_SEEDS     how many (1000)
 *   BUS_TRACE=1   prints the faults and the logs of the nodes
 */
import { BusCoverage, runBusSeed } from './bus-run.ts';

const { BUS_SEED, BUS_SEEDS, BUS_TRACE } = process.env;
const first = Number(BUS_SEED ?? Date.now() % 1e9);
const coverage = new BusCoverage();

console.log(`first seed ${first}`);
while (coverage.seeds < Number(BUS_SEEDS ?? 1000))
  runBusSeed(first + coverage.seeds, coverage, BUS_TRACE ? console.log : undefined);
const { user, system } = process.cpuUsage();
const counts = Object.entries(coverage).map(([name, count]) => `${count} ${name}`);
console.log(`no violation: ${counts.join(', ')}; ${((user + system) / 1e6).toFixed(1)} s of CPU`);
