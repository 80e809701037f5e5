/**
 * Requests per second and p99 under redis-benchmark, beside Redis 8.8 and Valkey 9.1 (test/compat/install-references.sh). All servers have
 * their default settings, apart from the journal, and nothing is pinned. So on few cores the load limits the faster ones.
 *
 *   npm run bench -- throughput [--node /path/of/another/node] [--rounds 5] [--only 'GET -P 1,SET -P 16'] [--set name=value]
 */
import { parseArgs } from 'node:util';
import { inTurns, mediansOf } from '../../src/tools/tune/rounds.ts';
import { type Options, ServerGroup } from '../../test/support/server-process.ts';
import { type Load, measure } from '../support/compare-measure.ts';
import type { Contender } from '../support/compare-servers.ts';
import { loadKeys } from '../support/load-keys.ts';
import { peers, skeinsOn } from '../support/peers.ts';
import { conditions, Printout, settingsOf, tableHead, tableLine } from '../support/run-options.ts';

const { values } = parseArgs({
  options: {
    node: { type: 'string', multiple: true },
    rounds: { type: 'string', default: '5' },
    only: { type: 'string' },
    set: { type: 'string', multiple: true },
  },
});
const rounds = Number(values.rounds);
const SHORT = { keys: 100_000, valueBytes: 64 };
const LONG = { keys: 5000, valueBytes: 16_384 };

/** Loads that share their servers and their data. */
interface Group {
  readonly options: Options;
  readonly data: typeof SHORT;
  readonly rows: readonly [title: string, operation: string, pipeline: number, requests: number][];
}

function getAndSet(title: string, pipeline: number, requests: number): Group['rows'] {
  return ['get', 'set'].map((operation) => [`${operation.toUpperCase()} ${title}`, operation, pipeline, requests]);
}

function journalled(appendfsync: string, requests: number): Group {
  const options = { appendonly: 'yes', appendfsync, 'auto-aof-rewrite-percentage': 0 };
  return { options, data: SHORT, rows: [[`SET with appendfsync ${appendfsync}`, 'set', 1, requests]] };
}

const GROUPS: readonly Group[] = [
  {
    options: {},
    data: SHORT,
    rows: [...getAndSet('-P 1', 1, 60_000), ...getAndSet('-P 16', 16, 400_000), ...getAndSet('-P 64', 64, 640_000)],
  },
  { options: {}, data: LONG, rows: getAndSet('of 16 KB', 1, 30_000) },
  journalled('everysec', 60_000),
  journalled('always', 40_000),
];

const opponents = peers();
const commands = [...opponents, ...(await skeinsOn(values.node))];

/** Returns a cell for each server: its rate and p99, and for Skein their ratios to the better peer. */
async function cellsOf(contenders: readonly Contender[], load: Load): Promise<string[]> {
  const once = async (contender: Contender) => ({ ...(await measure(contender, load)) });
  // The first run compiles the server's code.
  await inTurns(contenders, 1, once);
  const medians = (await inTurns(contenders, rounds, once)).map((runs) => mediansOf(runs));
  const ofPeers = medians.slice(0, opponents.length);
  const bestRate = Math.max(...ofPeers.map(({ perSecond }) => perSecond));
  const bestP99 = Math.min(...ofPeers.map(({ p99Ms }) => p99Ms));
  return medians.map(({ perSecond, p99Ms }, i) => {
    const ratios =
      i < opponents.length ? '' : ` (${(perSecond / bestRate).toFixed(2)}, ${(p99Ms / bestP99).toFixed(1)})`;
    return `${(perSecond / 1000).toFixed(0)}, ${p99Ms.toFixed(2)}${ratios}`;
  });
}

const out = new Printout();
out.add('# Throughput', '', conditions(rounds), '');
out.add(
  'Thousand requests per second of 50 clients, and p99 in ms; both × the better peer. The goals are ≥ 1.0 and ≤ 1.2.',
  '',
);
out.add(tableHead(['', ...commands.map(([title]) => title)]));
for (const { options, data, rows } of GROUPS) {
  const wanted = rows.filter(([title]) => values.only?.split(',').includes(title) !== false);
  if (wanted.length === 0) continue;
  const servers = new ServerGroup();
  const contenders: Contender[] = [];
  for (const [name, command] of commands) {
    const server = await servers.start({ command, options, skeinOptions: settingsOf(values.set), startsOver: true });
    await loadKeys({ port: server.port, ...data, order: 'scattered' });
    contenders.push({ name, process: server });
  }
  for (const [title, operation, pipeline, requests] of wanted)
    out.add(
      tableLine([title, ...(await cellsOf(contenders, { ...data, operation, pipeline, requests, clients: 50 }))]),
    );
  await servers.removeAll();
}
out.keepAs('throughput');
process.exit(0);
