/**
 * Compares Skein with Redis 8.8 and Valkey 9.1.
 *
 *   npm run bench -- speed [--only 'CPU: GET|rate: SET|workers:'] [--rounds 5] [--set name=value]
 *     [--node /path/of/another/node]
 */
import { parseArgs } from 'node:util';
import { cpuChart } from '../../support/charts.ts';
import { publishedServers, SETTINGS_NOTE } from '../../support/lineup.ts';
import { conditions } from '../../support/result-page.ts';
import { settingsOf } from '../../support/run-options.ts';
import { Comparison } from './comparison.ts';
import { addCpuTable } from './cpu-table.ts';
import { addThroughputTable, addWorkersTable } from './throughput-table.ts';

/** The titles of the rows that the chart shows, and their labels. */
const CHARTED: Readonly<Record<string, string>> = {
  GET: 'GET',
  SET: 'SET',
  'GET with one client': 'GET, one client',
  'GET -P 16': 'GET, pipelines of 16',
  'SET -P 16': 'SET, pipelines of 16',
  script: 'a short script',
};

const { values } = parseArgs({
  options: {
    node: { type: 'string', multiple: true },
    rounds: { type: 'string', default: '5' },
    only: { type: 'string', default: '' },
    set: { type: 'string', multiple: true },
  },
});
const comparison = new Comparison({
  ...(await publishedServers(values.node)),
  rounds: Number(values.rounds),
  only: new RegExp(values.only),
  settings: settingsOf(values.set),
});
const { page } = comparison;
page.add(
  '',
  SETTINGS_NOTE,
  `Medians of ${values.rounds} rounds, after three warm-up runs (15 for PUBLISH and BLPOP).`,
  'In each redis-benchmark round, the servers alternate in five slices of 80 ms each. The p99 latencies and the other workloads are measured over complete runs.',
);
const charted = [...(await addCpuTable(comparison))].filter(([title]) => title in CHARTED);
if (charted.length > 0) {
  const servers = comparison.all.map(({ name }) => name);
  const loads = new Map(charted.map(([title, micros]) => [CHARTED[title], micros]));
  page.addChart('speed.svg', 'CPU per command', cpuChart(servers, loads, conditions()));
}
for (const add of [addThroughputTable, addWorkersTable]) await add(comparison);
page.save();
process.exit(0);
