/**
 * Measures the server's CPU time per command. The servers and the load generator share one core, which keeps the server
 * saturated, so its CPU time measures work and not wakeups.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import type { Options, ServerProcess } from '../../../test/support/server-process.ts';
import { tlsOptions } from '../../../test/support/tls-server.ts';
import { type Load, measure } from '../../support/compare-measure.ts';
import { loadKeys } from '../../support/load-keys.ts';
import { measureInSlices } from '../../support/sliced-loads.ts';
import { type Comparison, CPU } from './comparison.ts';
import { connectionOf, type Served } from './tls-connection.ts';

const ABOUT =
  'CPU time in µs, and the ratio to the better of Redis and Valkey. The server and the load generator share one core, so Skein has one worker. 50 clients, a million keys, values of 64 bytes.';
const DATA = { keys: 1_000_000, valueBytes: 64 };
const LONG = { keys: 5000, value: 'v'.repeat(16_384) };

const SCRIPTS = {
  limiter: `local n = redis.call('INCR', KEYS[1]); redis.call('PEXPIRE', KEYS[1], 60000); return {n, redis.call('PTTL', KEYS[1])}`,
  calls: `for i = 1, 15 do redis.call('HSET', KEYS[1], 'field' .. i, 'value'); redis.call('HGET', KEYS[1], 'field1') end`,
  computation: 'local function fib(n) if n < 2 then return n end return fib(n - 1) + fib(n - 2) end return fib(15)',
};
/**
 * redis-benchmark substitutes a random number into this source each time, so that no server can reuse compiled code.
 */
const LIBRARY = "#!lua name=small\nredis.register_function('number', function() return __rand_int__ end)";

function evalsha(script: keyof typeof SCRIPTS): Partial<Load> {
  const sha = createHash('sha1').update(SCRIPTS[script]).digest('hex');
  return { keys: 10_000, command: ['EVALSHA', sha, '1', `${script}:__rand_int__`] };
}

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
  row('GET with one client', '1.05, 1.5', 30_000, { clients: 1 }),
  row('GET with 500 clients', '1.05, –', 60_000, { clients: 500 }),
  row('GET of 16 KB', '1.05, –', 30_000, { keys: LONG.keys, command: ['GET', 'long:__rand_int__'] }),
  row('GET -P 16', '0.7, 0.9', 400_000, { pipeline: 16 }),
  row('SET -P 16', '0.7, 0.9', 400_000, { pipeline: 16 }),
  row('script', '0.9, 1.05', 40_000, evalsha('limiter')),
  row('script of 30 calls', '', 15_000, evalsha('calls')),
  row('script that computes fib(15)', '', 5000, evalsha('computation')),
  row('FUNCTION LOAD of one function', '', 1000, { clients: 1, command: ['FUNCTION', 'LOAD', 'REPLACE', LIBRARY] }),
];
const TLS_ROWS: readonly Row[] = [
  row('GET over TLS', '1.1, none', 20_000, {}),
  row('SET -P 16 over TLS', '', 160_000, { pipeline: 16 }),
];

/** Loads the data and scripts that the rows use into a new server. */
async function fill(server: ServerProcess): Promise<void> {
  await loadKeys({ port: server.port, ...DATA, order: 'scattered' });
  const client = await server.connect();
  for (const script of Object.values(SCRIPTS)) await client.must('SCRIPT', 'LOAD', script);
  const digits = (i: number): string => String(i).padStart(12, '0');
  for (let i = 0; i < LONG.keys; i++) await client.must('SET', `long:${digits(i)}`, LONG.value);
  client.close();
}

/** Runs `use` with this process and its new child processes pinned to the first allowed core. */
async function onOneCore(use: () => Promise<void>): Promise<void> {
  const taskset = (...cores: string[]): string =>
    execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', ...cores, String(process.pid)], {
      encoding: 'utf8',
    });
  const cores = /: (\S+)/.exec(taskset())![1];
  taskset(String(Number.parseInt(cores, 10)));
  try {
    await use();
  } finally {
    taskset(cores);
  }
}

/** Measures rows on new servers with the settings from `optionsOf`, and records their CPU times in `micros`. */
function addRows(
  comparison: Comparison,
  rows: readonly Row[],
  optionsOf: () => Promise<Options>,
  micros: Map<string, number[]>,
): Promise<void> {
  return comparison.withGroup(async (group) => {
    const contenders: Served[] = [];
    for (const spec of comparison.all) {
      const options = await optionsOf();
      const contender = await comparison.start(group, spec, options);
      await fill(contender.process);
      contenders.push({ ...contender, options });
    }
    for (const { title, load, goals } of rows) {
      await comparison.warmUp(contenders, (one) => measure(one, load, connectionOf(one)));
      const results = await measureInSlices(contenders, load, comparison.options.rounds, connectionOf);
      comparison.addRow(title, results, [CPU], goals);
      const figures = results.map((stats) => stats[CPU.name]);
      micros.set(title, figures);
    }
  });
}

/** Adds the CPU table. Returns each server's µs per command, keyed by row title. */
export async function addCpuTable(comparison: Comparison): Promise<Map<string, number[]>> {
  const micros = new Map<string, number[]>();
  const [plain, secure] = [ROWS, TLS_ROWS].map((rows) => rows.filter(({ title }) => comparison.wants(`CPU: ${title}`)));
  if (plain.length + secure.length === 0) return micros;
  comparison.addHead('CPU per command', ABOUT, 'goals with and without io_uring');
  await onOneCore(async () => {
    if (plain.length > 0) await addRows(comparison, plain, async () => ({}), micros);
    if (secure.length > 0) await addRows(comparison, secure, tlsOptions, micros);
  });
  return micros;
}
