/**
 * Measures the server's CPU time for every data command, pipelined and with the AOF enabled. Each server process runs
 * all workloads, because an application's server also runs many kinds of commands.
 *
 *   npm run bench -- sweep [--subset overview,hashes] [--only <pattern>] [--rounds 3] [--seconds 0.12] [--keys 1000]
 *     [--shards 2,16] [--workers <number>] [--peers redis,valkey] [--commit <commit>] [--set name=value]
 *
 * `--only` is a regular expression that selects templates from sweep-loads.ts, which also defines the subsets.
 * `--seconds` is the duration of one run. `--workers 1 --shards 1,16,64` isolates the overhead of sharding.
 */
import { parseArgs } from 'node:util';
import { frameText } from '../../../src/resp/request-frame.ts';
import { LoadGenerator } from '../../../src/tools/tune/load-generator.ts';
import { type PreparedLoad, sharePipelines } from '../../../src/tools/tune/prepared-load.ts';
import { chooseServers, LINEUP_OPTIONS, type RunningServer, SETTINGS_NOTE, withServers } from '../../support/lineup.ts';
import { COSTS_NOTES, measureCosts } from '../../support/operation-costs.ts';
import { ResultPage } from '../../support/result-page.ts';
import { positiveNumber } from '../../support/run-options.ts';
import { compactJournal, sendAll } from '../../support/server-data.ts';
import { operationSource, parseTemplate } from './load-template.ts';
import { sweepData } from './sweep-data.ts';
import { SUBSETS, WITHOUT_LOAD } from './sweep-loads.ts';
import { causeList, EXPLAINED_RATIO, loadLine, loadTable, meanTable, type SweepRow } from './sweep-tables.ts';

const CLIENTS = 8;
const PIPELINE = 16;
const WARM_WINDOW = 2;

const { values } = parseArgs({
  options: {
    ...LINEUP_OPTIONS,
    subset: { type: 'string', default: Object.keys(SUBSETS).join(',') },
    only: { type: 'string', default: '' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '0.12' },
    keys: { type: 'string', default: '1000' },
  },
});
const rounds = positiveNumber('rounds', values.rounds);
const seconds = positiveNumber('seconds', values.seconds);
const keys = positiveNumber('keys', values.keys);
if (keys % CLIENTS !== 0) throw new Error(`--keys takes a multiple of ${CLIENTS}`);

function chooseTemplates(): string[] {
  const inSubsets = values.subset.split(',').flatMap((name) => {
    if (!Object.hasOwn(SUBSETS, name)) throw new Error(`unknown subset ${name}: ${Object.keys(SUBSETS).join(', ')}`);
    return SUBSETS[name];
  });
  const chosen = inSubsets.filter((template) => new RegExp(values.only).test(template));
  if (chosen.length === 0) throw new Error(`no load matches ${values.only}`);
  return chosen;
}

/** Pregenerates the pipelines of each client. A client uses each key equally often. */
function prepare(template: string): PreparedLoad {
  const groups = Array.from({ length: CLIENTS }, (_, client) => {
    const draw = operationSource(template, keys, client, CLIENTS);
    const pipeline = (): string => Array.from({ length: PIPELINE }, draw).flat().map(frameText).join('');
    return Array.from({ length: keys / CLIENTS }, pipeline);
  });
  return { clients: CLIENTS, pipeline: PIPELINE * parseTemplate(template).length, groups: sharePipelines(groups) };
}

interface SweepServer extends RunningServer {
  supports(command: readonly (string | number)[]): boolean;
}

/** Creates the data, except for types that the server lacks. */
async function fill(server: RunningServer): Promise<SweepServer> {
  const client = await server.process.connect();
  const names = new Set(((await client.must('COMMAND', 'LIST')) as string[]).map((name) => name.toUpperCase()));
  client.close();
  const supports: SweepServer['supports'] = ([name]) => names.has(String(name));
  await sendAll(server.process, sweepData(keys).filter(supports));
  return { ...server, supports };
}

async function measure(generator: LoadGenerator, servers: readonly SweepServer[], template: string): Promise<SweepRow> {
  const commands = parseTemplate(template);
  const able = servers.filter((server) => commands.every(server.supports));
  if (able[0] !== servers[0]) return { template, costs: servers.map(() => undefined) };
  for (const server of able) await compactJournal(server.process);
  const load = prepare(template);
  const costs = await measureCosts(able, { rounds, warmWindow: WARM_WINDOW }, async ({ port }) => {
    const run = await generator.measure({ port }, load, 1000 * seconds, 0).catch((cause) => {
      throw new Error(`${able.find((server) => server.process.port === port)?.name} failed at ${template}`, { cause });
    });
    return {
      operations: run.commands / commands.length,
      perSecond: run.perSecond / commands.length,
      cpuMicros: run.cpuMicros * commands.length,
      p99Ms: run.p99Ms,
    };
  });
  return { template, costs: servers.map((server) => costs[able.indexOf(server)]) };
}

const templates = chooseTemplates();
const specs = await chooseServers(values);
const page = new ResultPage('sweep', 'CPU time of every command');
page.add(
  '',
  `${SETTINGS_NOTE} ${CLIENTS} clients send pipelines of ${PIPELINE} operations. Medians of ${rounds} alternating rounds of ${seconds} s.`,
  `\`#\` and \`@\` are random numbers below ${keys}. Most collections have about 100 elements, and hashes have 20.`,
  ...COSTS_NOTES,
);
const generator = new LoadGenerator(1);
const rows: SweepRow[] = [];
await withServers(specs, {}, async (started) => {
  const servers = await Promise.all(started.map(fill));
  for (const template of templates) {
    const row = await measure(generator, servers, template);
    console.error(`${rows.push(row)}/${templates.length} ${loadLine(specs, row)}`);
  }
}).finally(() => generator.close());

const about = `CPU time per operation, relative to ${specs[0].name}. A dash means that the server does not support a command. The counts are given for each Skein.`;
const causes = causeList(specs, rows);
if (causes.length > 0) page.add('', `## Causes of the ratios above ${EXPLAINED_RATIO}`, '', ...causes);
page.add('', '## Workloads, worst first', '', about, '', ...loadTable(specs, rows));
page.add('', '## Means', '', ...meanTable(specs, rows));
const overview = rows.filter(({ template }) => SUBSETS['overview'].includes(template));
if (overview.length > 0 && overview.length < rows.length)
  page.add('', '## Means of the subset `overview`', '', ...meanTable(specs, overview));
if (rows.length === Object.values(SUBSETS).flat().length) {
  const reasons = Object.entries(WITHOUT_LOAD).map(([reason, names]) => `- \`${names.join('`, `')}\`: ${reason}.`);
  page.add('', '## Commands without a workload', '', ...reasons);
}
page.save();
