/**
 * Compares two servers. A pair is one run of redis-benchmark against each, and the order alternates. The median of the
 * pairs' ratios shows differences of a few per cent that single runs hide.
 */
import { median } from '../../src/tools/tune/rounds.ts';
import { ServerGroup, type ServerProcess } from '../../test/support/server-process.ts';
import { type Load, measure, type Sample } from './compare-measure.ts';
import type { Contender } from './compare-servers.ts';
import { loadKeys } from './load-keys.ts';
import { percentile } from './reply-times.ts';
import { tableHead, tableLine } from './run-options.ts';

/**
 * The servers are restarted after this many pairs, because even two processes of the same code differ: V8 does not
 * optimize it the same way each time.
 */
const PAIRS_PER_START = 4;
const DATA = { keys: 200_000, valueBytes: 3 };

type Pair = Record<string, Sample>;

export interface Comparison {
  readonly pairs: number;
  readonly requests: number;
  startBase(servers: ServerGroup): Promise<ServerProcess>;
  startOther(servers: ServerGroup): Promise<ServerProcess>;
}

async function warmUp(contender: Contender, loads: readonly Load[]): Promise<void> {
  await loadKeys({ port: contender.process.port, ...DATA, order: 'scattered' });
  for (const load of loads) await measure(contender, { ...load, requests: Math.round(load.requests / 2) });
}

/** Returns the measured pairs for each workload. */
async function measurePairs(plan: Comparison, loads: readonly Load[], servers: ServerGroup): Promise<Pair[][]> {
  const pairs = loads.map((): Pair[] => []);
  let both: Contender[] = [];
  for (let count = 0; count < plan.pairs; count++) {
    if (count % PAIRS_PER_START === 0) {
      await servers.removeAll();
      both = [
        { name: 'base', process: await plan.startBase(servers) },
        { name: 'other', process: await plan.startOther(servers) },
      ];
      for (const contender of both) await warmUp(contender, loads);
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
  const ratios = pairs.map((pair) => pair['other'][figure] / pair['base'][figure]);
  return `${median(ratios).toFixed(3)} (${percentile(ratios, 0.25).toFixed(2)} – ${percentile(ratios, 0.75).toFixed(2)})`;
}

/** Returns a Markdown table of the ratios of the other server to the base server, as medians and quartiles. */
export async function compareInPairs(plan: Comparison): Promise<string> {
  const { requests } = plan;
  const loads: Load[] = [
    { operation: 'set', pipeline: 16, requests },
    { operation: 'get', pipeline: 16, requests },
    { operation: 'set', pipeline: 1, requests: Math.round(requests / 12) },
  ].map((load) => ({ ...load, ...DATA, clients: 50 }));
  const servers = new ServerGroup();
  const pairs = await measurePairs(plan, loads, servers).finally(() => servers.removeAll());
  const rows = loads.map(({ operation, pipeline }, at) =>
    tableLine([
      `${operation.toUpperCase()} -P ${pipeline}`,
      ratio(pairs[at], 'perSecond'),
      ratio(pairs[at], 'cpuMicros'),
    ]),
  );
  return [tableHead(['load', 'per second', 'CPU per command']), ...rows].join('\n');
}
