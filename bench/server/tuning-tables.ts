/**
 * Measures the tables of docs/guide/tuning.md as `skein tune` does, and writes them into that file.
 *
 *   npm run bench -- tuning [--seconds 210] [--only regex]
 */
import { availableParallelism, tmpdir } from 'node:os';
import { parseArgs } from 'node:util';
import { bundleServer } from '../../build/cached-build.ts';
import { compareSettings } from '../../src/tools/tune/comparison.ts';
import { LoadGenerator } from '../../src/tools/tune/load-generator.ts';
import { machineFacts } from '../../src/tools/tune/machine-facts.ts';
import { withServers } from '../../src/tools/tune/run-tune.ts';
import {
  baselineOf,
  defaultChoices,
  MAX_SHARDS,
  MAX_WORKERS,
  type TrialSettings,
} from '../../src/tools/tune/trial-settings.ts';
import { trialCells } from '../../src/tools/tune/tune-report.ts';
import { GOALS } from '../../src/tools/tune/verdict.ts';
import { DEFAULT_WORKLOAD, type Workload, workloadText } from '../../src/tools/tune/workload.ts';
import { conditions, fillGuide } from '../support/result-page.ts';
import { print, tableHead, tableLine } from '../support/run-options.ts';

const ROUNDS = 5;
const baseline = baselineOf(defaultChoices(availableParallelism()), 'off');

function each<Name extends keyof TrialSettings>(
  name: Name,
  values: TrialSettings[Name][],
  base = baseline,
): TrialSettings[] {
  return [...new Set(values)].map((value) => ({ ...base, [name]: value }));
}

const workers = [baseline.workers, 1, Math.min(MAX_WORKERS, 4 * baseline.workers)];
const shards = [baseline.shards, 1, Math.min(MAX_SHARDS, 8 * baseline.shards)];

/** Each table has the name of its marker in the guide, which is also the heading of the setting's column. */
const TABLES: readonly [name: string, workload: Partial<Workload>, candidates: TrialSettings[]][] = [
  ['workers', { pipeline: 16 }, each('workers', workers)],
  ['routing', {}, each('connection-routing', ['slot', 'even'])],
  ['shards', { pipeline: 16 }, each('shards', shards)],
  ['cross', { pipeline: 16 }, each('cross-shard', ['auto', 'ring'])],
  ['fsync', { mix: { set: 1 } }, each('fsync', ['everysec', 'always', 'no', 'off'])],
];
const RESULT_COLUMNS = ['commands/s', 'p99 ms', 'CPU us', GOALS.throughput.name];

const texts = new Map<string, string>();

function place(name: string, text: string): void {
  texts.set(name, text);
  print(text, '');
}

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '210' }, only: { type: 'string', default: '' } },
});
const trialMs = (1000 * Number(values.seconds)) / TABLES.flatMap(([, , candidates]) => candidates).length;
await withServers(await bundleServer(), tmpdir(), async (servers) => {
  const { syncMs, busy } = await machineFacts(servers.directory);
  place(
    'machine',
    `${conditions()}\nMedians of ${ROUNDS} alternating runs. An fsync took ${syncMs.toFixed(2)} ms. At the start other programs used ${Math.round(100 * busy)} % of the CPU.`,
  );
  const generator = new LoadGenerator();
  for (const [name, changes, candidates] of TABLES.filter(([name]) => new RegExp(values.only).test(name))) {
    const workload = { ...DEFAULT_WORKLOAD, ...changes };
    const trials = await compareSettings(
      { servers, generator, workload, rounds: ROUNDS },
      candidates,
      trialMs * candidates.length,
    );
    const cells = trialCells(trials, GOALS.throughput);
    const columns = [name, ...RESULT_COLUMNS].map((heading) => cells[0].indexOf(heading));
    const [head, ...rows] = cells.map((row) => columns.map((column) => row[column]));
    place(name, [`${workloadText(workload)}:`, '', tableHead(head), ...rows.map(tableLine)].join('\n'));
  }
  await generator.close();
});
fillGuide('tuning.md', texts);
