/**
 * Compares TLS with stock Redis: GET and SET under redis-benchmark, then what other clients notice of a crowd that makes handshakes. The
 * servers have an RSA key of 2048 bits. Writes bench/results/tls.md.
 *
 *   npx node bench/server/tls.ts [--rounds 5] [--requests 200000] [--workers 1,2] [--handshakes 1000]
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { median } from '../../src/tools/tune/rounds.ts';
import { SKEIN, STOCK } from '../../test/support/server-command.ts';
import { ServerProcess } from '../../test/support/server-process.ts';
import { connectTls, FILES, tlsOptions } from '../../test/support/tls-server.ts';
import { type Load, measure, type Sample } from '../support/compare-measure.ts';
import { type Cell, writeReport } from '../support/compare-report.ts';
import type { Contender } from '../support/compare-servers.ts';
import { type LoopPause, REPORT_MS } from '../support/event-loop-watch.ts';

/** New clients that make their handshake at the same time. */
const CROWD = 100;

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    requests: { type: 'string', default: '200000' },
    workers: { type: 'string', default: '1,2' },
    handshakes: { type: 'string', default: '1000' },
  },
});
const rounds = Number(values.rounds);

interface TlsContender extends Contender {
  readonly tlsPort: number;
  /** Has a line for the longest pause of each second, once it exists. */
  readonly pauses: string;
}

const directory = mkdtempSync(join(tmpdir(), 'skein-tls-'));

/** `watches`: event-loop-watch.ts runs in it, which costs some percent. */
async function start(name: string, workers: number, watches: boolean): Promise<TlsContender> {
  const options = await tlsOptions(FILES.rsa);
  const pauses = join(directory, name);
  const process = await ServerProcess.start({
    ...{ command: workers === 0 ? STOCK : SKEIN, options },
    skeinOptions: { workers },
    nodeOptions: watches ? ['--import', join(import.meta.dirname, '../support/event-loop-watch.ts')] : [],
    env: { EVENT_LOOP_WATCH: pauses },
  });
  return { name, process, tlsPort: options['tls-port'], pauses };
}

function benchmark(contender: TlsContender, load: Load, isPlain = false): Promise<Sample> {
  if (isPlain) return measure(contender, load);
  const { authority, client } = FILES;
  const secrets = ['--cacert', authority.cert, '--cert', client.cert, '--key', client.key];
  return measure(contender, load, ['-p', contender.tlsPort, '--tls', ...secrets]);
}

const load = (operation: string, pipeline: number): Load => ({
  ...{ operation, pipeline, clients: 50, keys: 100_000, valueBytes: 3 },
  requests: Number(values.requests) * (pipeline === 1 ? 1 : 5),
});

/** Handshakes without resumption, CROWD at a time. Returns how many per second. */
async function shake({ tlsPort }: TlsContender, count: number): Promise<number> {
  const began = performance.now();
  let left = count;
  const connectSome = async (): Promise<void> => {
    while (left-- > 0) (await connectTls(tlsPort)).destroy();
  };
  await Promise.all(Array.from({ length: CROWD }, connectSome));
  return (count / (performance.now() - began)) * 1000;
}

interface Crowded {
  p99Ms: number[];
  quietP99Ms: number[];
  perSecond: number[];
}

/** p99 of ten clients, without and with a crowd of new ones. */
async function crowd(contender: TlsContender, found: Crowded): Promise<void> {
  const few: Load = { ...load('get', 1), clients: 10, requests: Number(values.requests) / 4 };
  found.quietP99Ms.push((await benchmark(contender, few)).p99Ms);
  const others = benchmark(contender, few);
  found.perSecond.push(await shake(contender, Number(values.handshakes)));
  found.p99Ms.push((await others).p99Ms);
}

function longestRunMs({ pauses }: TlsContender): number {
  const lines = readFileSync(pauses, 'utf8').split('\n').filter(Boolean);
  return Math.max(0, ...lines.map((line) => (JSON.parse(line) as LoopPause).longestRunMs));
}

async function withContenders<T>(watches: boolean, run: (contenders: TlsContender[]) => Promise<T>): Promise<T> {
  const contenders = [await start('redis', 0, false)];
  for (const workers of values.workers.split(','))
    contenders.push(await start(`skein-${workers}w`, Number(workers), watches));
  try {
    return await run(contenders);
  } finally {
    for (const { process } of contenders) await process.remove();
  }
}

async function compareThroughput(contenders: TlsContender[]): Promise<Cell[]> {
  const cells: Cell[] = [];
  for (const one of [load('set', 1), load('get', 1), load('set', 16), load('get', 16)]) {
    // without TLS as well: that shows what the machine's other load does to the ratios
    const groups = ['TLS', ...(one.operation === 'get' ? ['plain'] : [])];
    const own = groups.flatMap((group) =>
      contenders.map(({ name }): Cell => ({ group, server: name, load: one, samples: [] })),
    );
    for (const contender of contenders) await benchmark(contender, { ...one, requests: one.requests / 5 });
    for (let round = 0; round < rounds; round++) {
      for (const { group, server, samples } of own) {
        const contender = contenders.find(({ name }) => name === server)!;
        samples.push(await benchmark(contender, one, group === 'plain'));
      }
    }
    cells.push(...own);
  }
  return cells;
}

async function compareCrowds(contenders: TlsContender[]): Promise<string> {
  const crowds = contenders.map((): Crowded => ({ p99Ms: [], quietP99Ms: [], perSecond: [] }));
  for (const { pauses } of contenders) writeFileSync(pauses, '');
  for (let round = 0; round < rounds; round++) {
    for (const [i, contender] of contenders.entries()) await crowd(contender, crowds[i]);
  }
  await new Promise((resolve) => setTimeout(resolve, 2 * REPORT_MS));
  const lines = contenders.map((contender, i) => {
    const { p99Ms, quietP99Ms, perSecond } = crowds[i];
    const own = contender.name === 'redis' ? '–' : longestRunMs(contender).toFixed(1);
    const stats = [median(quietP99Ms).toFixed(2), median(p99Ms).toFixed(2), median(perSecond).toFixed(0), own];
    return `| ${contender.name} | ${stats.join(' | ')} |`;
  });
  return [
    `Ten clients while ${values.handshakes} others make handshakes, ${CROWD} at a time. *Longest run*: the most time that a worker was busy`,
    'between two turns of its event loop.',
    '',
    '| server | p99 ms without them | p99 ms | handshakes per second | longest run ms |',
    '| --- | --- | --- | --- | --- |',
    ...lines,
  ].join('\n');
}

const loadBefore = loadavg()[0];
try {
  const cells = await withContenders(false, compareThroughput);
  const crowds = await withContenders(true, compareCrowds);
  const busy = `Processes that wanted a core, before and after: ${loadBefore.toFixed(1)}, ${loadavg()[0].toFixed(1)}.`;
  const text = `${writeReport('tls', { cells, memory: [], data: [] }, values)}\n${crowds}\n\n${busy}\n`;
  writeFileSync(join(import.meta.dirname, '../results/tls.md'), text);
  console.log(`\n${text}`);
} finally {
  rmSync(directory, { recursive: true, force: true });
}
