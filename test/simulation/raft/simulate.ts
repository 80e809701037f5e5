/**
 * Runs seeds until one fails: `npm run test:long -- raft-simulate` uses models of the store and the data,
 * `npm run test:long -- raft-simulate-real` uses the production code.
 *
 *   RAFT_SEED      the first seed (random)
 *   RAFT_SEEDS     how many (no limit)
 *   RAFT_SECONDS   for how long (60, or no limit with RAFT_SEEDS)
 *   RAFT_TRACE=1   prints faults and the logs of the nodes
 */
import { MODEL_PARTS } from './model-database.ts';
import { Coverage, runSeed } from './simulation-run.ts';

const { RAFT_SEED, RAFT_SEEDS, RAFT_SECONDS, RAFT_TRACE } = process.env;
const parts = process.argv[2] === 'real' ? (await import('./real-database.ts')).REAL_PARTS : MODEL_PARTS;
const first = Number(RAFT_SEED ?? Date.now() % 1e9);
const seeds = Number(RAFT_SEEDS ?? Infinity);
const endMs = performance.now() + 1000 * Number(RAFT_SECONDS ?? (RAFT_SEEDS ? Infinity : 60));
const coverage = new Coverage();

console.log(`first seed ${first}`);
while (coverage.seeds < seeds && performance.now() < endMs)
  runSeed(first + coverage.seeds, parts, coverage, RAFT_TRACE ? console.log : undefined);
const { user, system } = process.cpuUsage();
const counts = Object.entries(coverage).map(([name, count]) => `${count} ${name}`);
console.log(`no violation: ${counts.join(', ')}; ${((user + system) / 1e6).toFixed(1)} s of CPU`);
