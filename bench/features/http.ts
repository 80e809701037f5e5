/**
 * The HTTP port under autocannon, beside a bare HTTP server of Node.js that answers the same bytes, and webdis in front of a stock Redis.
 * Writes bench/results/http.md.
 *
 *   npm run bench -- http [--rounds 7] [--seconds 3] [--clients 32]
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { cpus, loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { median } from '../../src/tools/tune/rounds.ts';
import { isInstalled, PROJECT_DIRECTORY, SKEIN, STOCK } from '../../test/support/server-command.ts';
import { freePort, ServerGroup } from '../../test/support/server-process.ts';
import { waitUntil } from '../../test/support/wait-until.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '7' },
    seconds: { type: 'string', default: '3' },
    clients: { type: 'string', default: '32' },
  },
});

const WEBDIS = '/usr/bin/webdis';
const KEY_BYTES = 16;
const BATCH = 20;
/** Of CPU time in /proc. */
const TICKS_PER_SECOND = 100;

interface Contender {
  readonly name: string;
  readonly port: number;
  readonly pids: readonly number[];
}

interface Load {
  readonly name: string;
  readonly path: string;
  readonly body?: string;
}

interface Sample {
  perSecond: number;
  cpuMicros: number;
  p99Ms: number;
}

const LOADS: readonly Load[] = [
  { name: 'GET', path: '/get/key' },
  { name: 'POST /', path: '/', body: '["GET","key"]' },
  { name: `pipeline of ${BATCH} GET`, path: '/pipeline', body: JSON.stringify(Array(BATCH).fill(['GET', 'key'])) },
];

const directory = mkdtempSync(join(tmpdir(), 'skein-http-'));
const servers = new ServerGroup();
const children: ChildProcess[] = [];
const HEADERS = { Authorization: 'Bearer x', 'Content-Type': 'application/json' };

async function startSkein(): Promise<Contender> {
  const port = await freePort();
  const { pid } = await servers.start({ command: SKEIN, skeinOptions: { workers: 1, 'http-port': port } });
  const url = `http://127.0.0.1:${port}/set/key`;
  await fetch(url, { method: 'POST', headers: HEADERS, body: 'x'.repeat(KEY_BYTES) });
  return { name: 'skein', port, pids: [pid] };
}

async function startBare(answer: string): Promise<Contender> {
  const port = await freePort();
  const child = spawn(process.execPath, [join(import.meta.dirname, 'bare-http.ts'), String(port), answer]);
  children.push(child);
  await once(child.stdout, 'data');
  return { name: 'bare node:http', port, pids: [child.pid!] };
}

async function startWebdis(): Promise<Contender> {
  const redis = await servers.start({ command: STOCK });
  await (await redis.connect()).must('SET', 'key', 'x'.repeat(KEY_BYTES));
  const port = await freePort();
  const file = join(directory, 'webdis.json');
  const own = {
    http_host: '127.0.0.1',
    http_port: port,
    threads: 1,
    daemonize: false,
    logfile: join(directory, 'log'),
  };
  writeFileSync(file, JSON.stringify({ redis_host: '127.0.0.1', redis_port: redis.port, ...own, verbosity: 0 }));
  const child = spawn(WEBDIS, [file]);
  children.push(child);
  const isThere = () =>
    fetch(`http://127.0.0.1:${port}/GET/key`).then(
      ({ ok }) => ok,
      () => false,
    );
  await waitUntil('webdis', isThere);
  return { name: 'webdis + redis', port, pids: [child.pid!, redis.pid] };
}

function cpuTicks({ pids }: Contender): number {
  const ofProcess = (pid: number): number => {
    const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ')[1].split(' ');
    return Number(fields[11]) + Number(fields[12]);
  };
  return pids.reduce((sum, pid) => sum + ofProcess(pid), 0);
}

async function measure(contender: Contender, { path, body }: Load): Promise<Sample> {
  const headers = Object.entries(HEADERS).flatMap(([name, value]) => ['-H', `${name}=${value}`]);
  const file = join(directory, 'body');
  writeFileSync(file, body ?? '');
  // as an argument, brackets would have a meaning
  const sent = body === undefined ? [] : ['-m', 'POST', '-i', file];
  const load = ['-c', values.clients, '-d', values.seconds, '--json', ...headers, ...sent];
  const program = join(PROJECT_DIRECTORY, 'node_modules/autocannon/autocannon.js');
  const before = cpuTicks(contender);
  const { stdout } = await promisify(execFile)(process.execPath, [
    program,
    ...load,
    `http://127.0.0.1:${contender.port}${path}`,
  ]);
  const ticks = cpuTicks(contender) - before;
  const { requests, duration, latency, non2xx, errors } = JSON.parse(stdout) as {
    requests: { total: number };
    duration: number;
    latency: { p99: number };
    non2xx: number;
    errors: number;
  };
  if (non2xx + errors > 0) throw new Error(`${contender.name} ${path}: ${non2xx} wrong answers, ${errors} errors`);
  const cpuMicros = ((ticks / TICKS_PER_SECOND) * 1e6) / requests.total;
  return { perSecond: requests.total / duration, cpuMicros, p99Ms: latency.p99 };
}

async function compare(load: Load, contenders: readonly Contender[]): Promise<string[]> {
  const samples = contenders.map((): Sample[] => []);
  for (const contender of contenders) await measure(contender, load);
  for (let round = 0; round < Number(values.rounds); round++)
    for (const [i, contender] of contenders.entries()) samples[i].push(await measure(contender, load));
  const middle = (i: number, key: keyof Sample): number => median(samples[i].map((sample) => sample[key]));
  return contenders.map(({ name }, i) => {
    const ratio = (key: keyof Sample): string => (middle(i, key) / middle(0, key)).toFixed(2);
    const perSecond = `${(middle(i, 'perSecond') / 1000).toFixed(1)} k | ${ratio('perSecond')}`;
    const cpu = `${middle(i, 'cpuMicros').toFixed(1)} | ${ratio('cpuMicros')}`;
    return `| ${load.name} | ${name} | ${perSecond} | ${middle(i, 'p99Ms').toFixed(0)} | ${cpu} |`;
  });
}

try {
  const busyBefore = loadavg()[0];
  const skein = await startSkein();
  const webdis = isInstalled(STOCK.program) && existsSync(WEBDIS) ? await startWebdis() : null;
  const lines: string[] = [];
  for (const load of LOADS) {
    const method = load.body === undefined ? 'GET' : 'POST';
    const answer = await fetch(`http://127.0.0.1:${skein.port}${load.path}`, {
      method,
      headers: HEADERS,
      body: load.body,
    });
    const contenders = [await startBare(await answer.text()), skein];
    if (webdis !== null && load.body === undefined) contenders.push(webdis);
    lines.push(...(await compare(load, contenders)));
    console.log(lines.at(contenders.length === 3 ? -2 : -1));
  }
  const text = [
    `# http, ${new Date().toISOString().slice(0, 10)}`,
    '',
    `${cpus().length} CPUs shared by servers and load; Node ${process.version}; medians; ${values.clients} clients. Skein has one worker.`,
    `Processes that wanted a core, before and after: ${busyBefore.toFixed(1)}, ${loadavg()[0].toFixed(1)}.`,
    '',
    '| load | server | requests per second | × bare | p99 ms | CPU µs | CPU × bare |',
    '| --- | --- | --- | --- | --- | --- | --- |',
    ...lines,
    '',
  ].join('\n');
  writeFileSync(join(import.meta.dirname, '../results/http.md'), text);
  console.log(`\n${text}`);
} finally {
  for (const child of children) child.kill('SIGKILL');
  await servers.removeAll();
  rmSync(directory, { recursive: true, force: true });
}
