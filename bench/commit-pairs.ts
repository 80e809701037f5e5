/**
 * Compares this tree with an earlier commit. A pair is one run of redis-benchmark against each, and the order alternates. The median of the
 * pairs' ratios shows differences of a few per cent that single runs hide.
 *
 *   npm run bench:pairs -- <commit> [--pairs 20] [--requests 1000000] [--workers 2]
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { median } from '../src/tune/rounds.ts';
import { PROJECT_FOLDER, SKEIN_FROM_SOURCE } from '../test/server/server-command.ts';
import { ServerGroup } from '../test/server/server-process.ts';
import { type Load, measure, type Sample } from './compare-measure.ts';
import type { Contender } from './compare-servers.ts';
import { loadKeys } from './load-keys.ts';
import { percentile } from './reply-times.ts';

/** Two processes of the same code differ, too: V8 does not compile it the same way each time. */
const PAIRS_PER_START = 4;
const DATA = { keys: 200_000, valueBytes: 3 };

type Pair = Record<string, Sample>;

const text = { type: 'string' } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    pairs: { ...text, default: '20' },
    requests: { ...text, default: '1000000' },
    workers: { ...text, default: '2' },
  },
});
if (positionals.length !== 1) throw new Error('name the commit to compare with');
const [commit] = positionals;
const requests = Number(values.requests);
const loads: Load[] = [
  { operation: 'set', pipeline: 16, requests },
  { operation: 'get', pipeline: 16, requests },
  { operation: 'set', pipeline: 1, requests: Math.round(requests / 12) },
].map((load) => ({ ...load, ...DATA, clients: 50 }));
const servers = new ServerGroup();

function unpack(folder: string): void {
  const archive = join(folder, 'commit.tar');
  execFileSync('git', ['archive', '--output', archive, commit], { cwd: PROJECT_FOLDER });
  execFileSync('tar', ['-xf', archive], { cwd: folder });
  symlinkSync(join(PROJECT_FOLDER, 'node_modules'), join(folder, 'node_modules'));
}

async function startWarm(name: string, folder: string): Promise<Contender> {
  const command = { ...SKEIN_FROM_SOURCE, args: [join(folder, 'src/main.ts')] };
  const contender = { name, process: await servers.start({ command, skeinOptions: { workers: values.workers } }) };
  await loadKeys({ port: contender.process.port, ...DATA, order: 'scattered' });
  for (const load of loads) await measure(contender, { ...load, requests: Math.round(load.requests / 2) });
  return contender;
}

/** The pairs of each load. */
async function measurePairs(oldFolder: string): Promise<Pair[][]> {
  const pairs = loads.map((): Pair[] => []);
  let both: Contender[] = [];
  for (let count = 0; count < Number(values.pairs); count++) {
    if (count % PAIRS_PER_START === 0) {
      await servers.removeAll();
      both = [await startWarm('old', oldFolder), await startWarm('new', PROJECT_FOLDER)];
    }
    for (const [at, load] of loads.entries()) {
      const pair: Pair = {};
      for (const contender of both) pair[contender.name] = await measure(contender, load);
      pairs[at].push(pair);
    }
    both.reverse();
  }
  return pairs;
}

function ratio(pairs: readonly Pair[], figure: keyof Sample): string {
  const ratios = pairs.map((pair) => pair['new'][figure] / pair['old'][figure]);
  return `${median(ratios).toFixed(3)} (${percentile(ratios, 0.25).toFixed(2)} – ${percentile(ratios, 0.75).toFixed(2)})`;
}

const folder = mkdtempSync(join(tmpdir(), 'skein-commit-'));
try {
  unpack(folder);
  const pairs = await measurePairs(folder);
  console.log(`This tree ÷ ${commit}: median (quartiles) of ${values.pairs} pairs\n`);
  console.log('| load | per second | CPU per command |\n| --- | --- | --- |');
  for (const [at, { operation, pipeline }] of loads.entries())
    console.log(
      `| ${operation.toUpperCase()} -P ${pipeline} | ${ratio(pairs[at], 'perSecond')} | ${ratio(pairs[at], 'cpuMicros')} |`,
    );
} finally {
  await servers.removeAll();
  rmSync(folder, { recursive: true });
}
