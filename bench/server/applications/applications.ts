/**
 * Measures the server's cost for application workloads, using real client libraries and with the AOF enabled.
 *
 *   npm run bench -- applications [--only <pattern>] [--rounds 5] [--seconds 0.8] [--keys 100000]
 *     [--shards 1,2,16] [--workers <number>] [--peers redis,valkey] [--commit <commit>] [--set name=value]
 *
 * `--only` is a regular expression that selects workloads by title. `--seconds` is the duration of one run.
 */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { askInfo, withLink } from '../../../src/tools/tune/server-questions.ts';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import { ratioChart } from '../../support/charts.ts';
import {
  chooseServers,
  LINEUP_OPTIONS,
  type RunningServer,
  SETTINGS_NOTE,
  SHARD_COUNTS,
  withServers,
} from '../../support/lineup.ts';
import { COSTS_NOTES, type Costs, type LoadRun, measureCosts, ratioCell } from '../../support/operation-costs.ts';
import { percentile } from '../../support/reply-times.ts';
import { ResultPage } from '../../support/result-page.ts';
import { fixed, positiveNumber, tableHead, tableLine } from '../../support/run-options.ts';
import { sendAll } from '../../support/server-data.ts';
import { APPLICATION_LOADS, type Application, type ApplicationLoad, CLIENTS_NOTES } from './application-loads.ts';

const { values } = parseArgs({
  options: {
    ...LINEUP_OPTIONS,
    only: { type: 'string', default: '' },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '0.8' },
    keys: { type: 'string', default: '100000' },
  },
});
const rounds = positiveNumber('rounds', values.rounds);
const seconds = positiveNumber('seconds', values.seconds);
const keys = positiveNumber('keys', values.keys);
const loads = APPLICATION_LOADS.filter(({ title }) => new RegExp(values.only).test(title));
if (loads.length === 0) throw new Error(`no load matches ${values.only}`);
const specs = await chooseServers(values, [1, ...SHARD_COUNTS]);
const ratioTitle = `CPU × ${specs[0].name}`;

const COLUMNS: Readonly<Record<string, (costs: Costs) => string>> = {
  [ratioTitle]: ratioCell,
  'in the first run': (costs) => fixed(costs.coldCpuRatio),
  'CPU µs': (costs) => fixed(costs.cpuMicros, 1),
  'thousand per second': (costs) => fixed(costs.perSecond / 1000, 1),
  'p99 ms': (costs) => fixed(costs.p99Ms, 1),
  'write calls per operation': (costs) => fixed(costs.writesPerOperation),
  'latch acquisitions per command': (costs) => fixed(costs.holdsPerCommand),
};

function runOnce(server: ServerProcess, application: Application): Promise<LoadRun> {
  return withLink(server, async (link) => {
    // Use INFO, which has a finer resolution than /proc and includes threads that have exited.
    const cpuMicros = async (): Promise<number> => {
      const info = await askInfo(link, 'cpu');
      return 1e6 * (Number(info.get('used_cpu_sys')) + Number(info.get('used_cpu_user')));
    };
    const cpuBefore = await cpuMicros();
    const startMs = performance.now();
    const latencies = await application.run(1000 * seconds);
    const operations = latencies.length;
    return {
      operations,
      perSecond: (1000 * operations) / (performance.now() - startMs),
      cpuMicros: ((await cpuMicros()) - cpuBefore) / operations,
      p99Ms: percentile(latencies, 0.99),
    };
  });
}

async function measure(load: ApplicationLoad, servers: readonly RunningServer[]): Promise<Costs[]> {
  const data = Array.from({ length: keys }, (_, id) => load.data(id)).flat();
  for (const server of servers) await sendAll(server.process, data);
  const applications = new Map(servers.map(({ process: server }) => [server, load.open(server.port, keys)]));
  const plan = { rounds, warmWindow: load.warmWindow };
  const costs = await measureCosts(servers, plan, (server) => runOnce(server, applications.get(server)!));
  for (const application of applications.values()) await application.close();
  return costs;
}

const page = new ResultPage('applications', 'Applications');
page.add(
  '',
  `${SETTINGS_NOTE} Each workload runs on new servers. Medians of ${rounds} alternating rounds of ${seconds} s.`,
  ...CLIENTS_NOTES,
  'The clients run in one thread, which can limit the throughput.',
  ...COSTS_NOTES,
);
const summary: string[] = [];
const ratios = new Map<string, number[]>();
for (const load of loads) {
  const all = await withServers(specs, { appendfsync: load.appendfsync }, (servers) => measure(load, servers));
  const rows = all.map((costs, i) => tableLine([specs[i].name, ...Object.values(COLUMNS).map((cell) => cell(costs))]));
  page.add('', `## ${load.title}`, '', tableHead(['', ...Object.keys(COLUMNS)]), ...rows);
  summary.push(tableLine([load.title, ...all.slice(1).map(ratioCell), `≤ ${load.goal}`]));
  const cpuRatios = all.map(({ cpuRatio }) => cpuRatio);
  // The README presents the chart as the cost of the default settings.
  if (load.appendfsync === 'everysec') ratios.set(load.title, cpuRatios);
}
page.add('', '## Summary', '', tableHead([ratioTitle, ...specs.slice(1).map(({ name }) => name), 'goal']), ...summary);
const names = specs.map(({ name }) => name);
const footnote = `Warm servers, AOF with appendfsync everysec, ${availableParallelism()} cores. Medians of ${rounds} per-round ratios.`;
page.addChart('applications.svg', 'CPU time per operation', ratioChart(names, ratios, footnote));
page.save();
