/**
 * Checks the goals of time series on a real server with default settings.
 *
 *   node bench/features/time-series.ts [memory|cpu|pauses]
 */
import { type Command, frame, type RespClient } from '../../test/support/resp-client.ts';
import { run } from '../../test/support/run-program.ts';
import { ServerGroup, type ServerProcess } from '../../test/support/server-process.ts';
import { cpuMs } from '../support/process-use.ts';
import { Probe, percentile } from '../support/reply-times.ts';
import { bundledSkein, print, tableHead, tableLine } from '../support/run-options.ts';

const START = 1_700_000_000_000;
const INTERVAL_MS = 10_000;
const ROUNDS = 15;
const SERIES = 1000;
const PIPELINE = 100;

const range = <Item>(length: number, item: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => item(i));

function report(what: string, value: number, goal: number | null = null): void {
  print(tableLine([what, value.toFixed(2), goal === null ? '' : `≤ ${goal}${value > goal ? ', missed' : ''}`]));
}

/** Adds `count` samples at regular intervals to a new series, and returns the bytes per sample. */
async function fill(client: RespClient, key: string, count: number, value: (i: number) => number): Promise<number> {
  await client.must('TS.CREATE', key);
  for (let from = 0; from < count; from += 5000)
    await client.must(
      'TS.MADD',
      ...range(5000, (i) => [key, START + (from + i) * INTERVAL_MS, value(from + i)]).flat(),
    );
  return Number(await client.must('MEMORY', 'USAGE', key)) / count;
}

async function memory(client: RespClient): Promise<void> {
  let level = 500;
  const walk = (): number => (level = Math.max(0, level + Math.round(10 * Math.random() - 5)));
  report('bytes per sample: 10 million integers of a random walk', await fill(client, 'walk', 1e7, walk), 3);
  report('a constant', await fill(client, 'constant', 1e6, () => 21.5));
  report('a counter', await fill(client, 'counter', 1e6, (i) => i));
  report('a random walk in steps of 0.1', await fill(client, 'decimals', 1e6, () => walk() / 10));
}

/** Returns the server's CPU time for 100,000 commands in pipelines, in µs per command. */
async function cpuOf(server: ServerProcess, client: RespClient, command: (n: number) => Command): Promise<number> {
  const pipelines = range(1000, (p) => Buffer.concat(range(PIPELINE, (i) => frame(command(p * PIPELINE + i)))));
  const before = cpuMs(server.pid);
  for (const bytes of pipelines) {
    client.send(bytes);
    for (const reply of await Promise.all(range(PIPELINE, () => client.nextReply())))
      if (reply[0] === '-'.charCodeAt(0)) throw new Error(String(reply));
  }
  return (cpuMs(server.pid) - before) / PIPELINE;
}

async function cpu(server: ServerProcess, client: RespClient): Promise<void> {
  for (let i = 0; i < SERIES; i++)
    await client.pipeline([
      ['TS.CREATE', `source:${i}`],
      ['TS.CREATE', `hourly:${i}`],
      ['TS.CREATERULE', `source:${i}`, `hourly:${i}`, 'AGGREGATION', 'avg', 3_600_000],
    ]);
  const ratios: number[][] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    const timeOf = (n: number): number => START + (100 * round + Math.floor(n / SERIES)) * INTERVAL_MS;
    const set = await cpuOf(server, client, (n) => ['SET', `string:${n % SERIES}`, `${timeOf(n)} ${n % 97}`]);
    for (const [i, prefix] of ['plain', 'source'].entries())
      ratios[i].push(
        (await cpuOf(server, client, (n) => ['TS.ADD', `${prefix}:${n % SERIES}`, timeOf(n), n % 97])) / set,
      );
  }
  report(`TS.ADD in pipelines of ${PIPELINE}, × the CPU time of SET`, percentile(ratios[0], 0.5), 2);
  report('the same with a compaction rule', percentile(ratios[1], 0.5));
}

/** Measures on a server with one worker, so that the other client always shares the query's thread. */
async function pauses(server: ServerProcess): Promise<void> {
  const client = await server.connect();
  await fill(client, 'million', 1e6, (i) => (i % 1000) / 10);
  const during = async (what: string, options: string): Promise<void> => {
    const longest: number[] = [];
    for (let round = 0; round < 5; round++) {
      const probe = new Probe(await server.connect(), (turn) => ['GET', `other${turn}`]);
      await drain(server.port, `TS.RANGE million - + ${options}`);
      await probe.stop();
      longest.push(percentile(probe.times, 1));
    }
    report(what, percentile(longest, 0.5), 10);
  };
  await during('longest GET in ms, during TS.RANGE of a million samples', '');
  await during('the same with `AGGREGATION avg`', 'AGGREGATION avg 3600000');
}

/** Runs a command in another process that discards the reply, because parsing the reply would delay the probe. */
async function drain(port: number, line: string): Promise<void> {
  const script = `const socket = require('node:net').connect(${port}, '127.0.0.1').resume();
    socket.write(${JSON.stringify(`${line}\r\nQUIT\r\n`)});`;
  await run(process.execPath, ['-e', script]);
}

const servers = new ServerGroup();
try {
  const command = await bundledSkein();
  const server = await servers.start({ command, options: { appendonly: 'yes', 'auto-aof-rewrite-percentage': 0 } });
  const client = await server.connect();
  print(tableHead(['', 'measured', 'goal']));
  const runs = (part: string): boolean => (process.argv[2] ?? part) === part;
  if (runs('memory')) await memory(client);
  if (runs('cpu')) await cpu(server, client);
  if (runs('pauses')) await pauses(await servers.start({ command, skeinOptions: { workers: 1 } }));
} finally {
  await servers.removeAll();
}
