/**
 * The server's CPU time per command, beside Redis 8.8 and Valkey 9.1 (test/compat/install-references.sh). Servers and load share one core:
 * the server is then saturated, so its CPU time is work and not waking up. One worker, no journal, a million keys, values of 64 bytes.
 *
 *   npm run bench -- cpu [--node /path/of/another/node] [--rounds 5] [--only 'GET,SET -P 16'] [--set name=value]
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { parseArgs } from 'node:util';
import { median } from '../../src/tools/tune/rounds.ts';
import { ServerGroup } from '../../test/support/server-process.ts';
import { type Load, measure } from '../support/compare-measure.ts';
import type { Contender } from '../support/compare-servers.ts';
import { loadKeys } from '../support/load-keys.ts';
import { peers, skeinsOn } from '../support/peers.ts';
import { Printout, settingsOf, tableHead, tableLine } from '../support/run-options.ts';

const { values } = parseArgs({
  options: {
    node: { type: 'string', multiple: true },
    rounds: { type: 'string', default: '5' },
    only: { type: 'string' },
    set: { type: 'string', multiple: true },
  },
});
const DATA = { keys: 1_000_000, valueBytes: 64 };
const VALUE = 'v'.repeat(DATA.valueBytes);
const SCRIPT = `local n = redis.call('INCR', KEYS[1]); redis.call('PEXPIRE', KEYS[1], 60000); return {n, redis.call('PTTL', KEYS[1])}`;
const SCRIPT_CALL = ['EVALSHA', createHash('sha1').update(SCRIPT).digest('hex'), '1', 'limit:__rand_int__'];

interface Row {
  readonly title: string;
  readonly load: Load;
  /** The goals as multiples of the better peer: with io_uring, and without. */
  readonly goals: string;
}

function row(title: string, goals: string, requests: number, load: Partial<Load>): Row {
  const operation = title.slice(0, 3).toLowerCase();
  return { title, goals, load: { ...DATA, operation, clients: 50, pipeline: 1, requests, ...load } };
}

const ROWS: readonly Row[] = [
  row('GET', '0.9, 1.15', 60_000, {}),
  row('SET', '0.9, 1.15', 60_000, {}),
  row('GET with one client', '1.15, 1.5', 30_000, { clients: 1 }),
  row('GET -P 16', '0.7, 0.9', 400_000, { pipeline: 16 }),
  row('SET -P 16', '0.7, 0.9', 400_000, { pipeline: 16 }),
  row('LPUSH -P 16', '0.8, 0.95', 300_000, { pipeline: 16, command: ['LPUSH', 'list', VALUE] }),
  row('HSET -P 16', '0.8, 0.95', 300_000, { pipeline: 16, command: ['HSET', 'hash', 'field:__rand_int__', VALUE] }),
  row('XADD -P 16', '0.8, 0.95', 300_000, { pipeline: 16, command: ['XADD', 'stream', '*', 'field', VALUE] }),
  row('MSET of 10', '0.9, 1.05', 30_000, { operation: 'mset' }),
  row('script', '0.9, 1.05', 40_000, { keys: 10_000, command: SCRIPT_CALL }),
  row('script -P 16', '0.8, 0.9', 120_000, { keys: 10_000, pipeline: 16, command: SCRIPT_CALL }),
];

const opponents = peers();
const commands = [...opponents, ...(await skeinsOn(values.node))];
// Child processes inherit the core.
execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', '0', String(process.pid)]);
const servers = new ServerGroup();
const contenders: Contender[] = [];
for (const [name, command] of commands) {
  const skeinOptions = { workers: 1, ...settingsOf(values.set) };
  const server = await servers.start({ command, options: { appendonly: 'no' }, skeinOptions, startsOver: true });
  await loadKeys({ port: server.port, ...DATA, order: 'scattered' });
  const client = await server.connect();
  await client.must('SCRIPT', 'LOAD', SCRIPT);
  const backend = /io_backend:(\w+)/.exec(String(await client.must('INFO', 'server')));
  contenders.push({ name: backend === null ? name : `${name}, ${backend[1]}`, process: server });
}

/** Returns the median for each contender, in µs. The first round only warms up. */
async function cpuMicrosOf(load: Load): Promise<number[]> {
  const samples = new Map(contenders.map((contender): [Contender, number[]] => [contender, []]));
  for (let round = 0; round <= Number(values.rounds); round++)
    for (const contender of round % 2 === 0 ? contenders : contenders.toReversed())
      samples.get(contender)!.push((await measure(contender, load)).cpuMicros);
  return [...samples.values()].map((micros) => median(micros.slice(1)));
}

const out = new Printout();
const day = new Date().toISOString().slice(0, 10);
out.add(
  '# CPU per command',
  '',
  `${day}. µs, and × the better peer; medians of ${values.rounds} alternating runs on one core.`,
  '',
);
out.add(tableHead(['', ...contenders.map(({ name }) => name), 'goals with and without io_uring']));
for (const { title, load, goals } of ROWS) {
  if (values.only?.split(',').includes(title) === false) continue;
  const micros = await cpuMicrosOf(load);
  const best = Math.min(...micros.slice(0, opponents.length));
  const cells = micros.map((one, i) => one.toFixed(2) + (i < opponents.length ? '' : ` (${(one / best).toFixed(2)})`));
  out.add(tableLine([title, ...cells, goals]));
}
await servers.removeAll();
out.keepAs('cpu');
process.exit(0);
