/**
 * `npm run bench -- embedded-replica`: measures an HTTP service with autocannon. The service reads from an embedded
 * replica of Redis 8.8, reads from node-redis's client-side cache, or queries Redis 8.8 or Valkey 9.1 for each request.
 *
 *   --rounds 15    --seconds 0.3    --products 20000
 */
import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { median, mediansOf, runInterleaved } from '../../../src/tools/tune/rounds.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { measureByAutocannon } from '../../support/autocannon.ts';
import { peers } from '../../support/peers.ts';
import { cpuMs } from '../../support/process-use.ts';
import { ResultPage } from '../../support/result-page.ts';
import { tableHead, tableLine } from '../../support/run-options.ts';
import type { Stats } from '../../support/taking-turns.ts';

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string', default: '15' },
    seconds: { type: 'string', default: '0.3' },
    products: { type: 'string', default: '20000' },
  },
});

const [[REDIS, redisCommand], [VALKEY, valkeyCommand]] = peers();
/**
 * Each entry has a name, the `kind` argument for shop-service.ts, and the server that stores the data. Ratios are
 * relative to the first entry.
 */
const SERVICES = [
  [`ioredis with ${REDIS}`, 'ioredis', redisCommand],
  [`ioredis with ${VALKEY}`, 'ioredis', valkeyCommand],
  [`ioredis with ${REDIS} and auto-pipelining`, 'pipelining', redisCommand],
  [`node-redis with ${REDIS}, hot keys: all are in its cache`, 'full-cache', redisCommand],
  [`node-redis with ${REDIS}, cold keys: most are not in its cache`, 'small-cache', redisCommand],
  [`embedded replica of ${REDIS}`, 'replica', redisCommand],
  ['a Map, without a server', 'heap', redisCommand],
] as const;
const LOADS = [
  { title: 'One read per request', route: '/product', connections: 32 },
  { title: 'Three reads, of which one needs the result of another', route: '/page', connections: 32 },
  { title: 'The same three reads, one request at a time', route: '/page', connections: 1 },
  { title: 'One read, and a write in 5% of the requests', route: '/mix', connections: 32 },
  { title: 'A write and a read in every request', route: '/like', connections: 32 },
];

interface Service {
  readonly name: string;
  readonly pid: number;
  readonly port: number;
}

/**
 * V8 optimizes code during the first seconds of a workload, and takes longer the more code runs. The warm-up excludes
 * that phase, which a long-running service has completed.
 */
const WARM_UP_SECONDS = 2.5;

const children: ChildProcess[] = [];

async function fill(redis: ServerProcess): Promise<void> {
  const client = await redis.connect();
  const commandsFor = (id: number) => [
    ['HSET', `product:${id}`, 'name', `Wool ${id}`, 'price', id % 100, 'likes', 0, 'text', 'soft '.repeat(10)],
    ['HSET', `user:${id}`, 'name', `User ${id}`, 'currency', 'EUR'],
    ['SET', `session:${id}`, id],
  ];
  await client.pipeline(Array.from({ length: Number(options.products) }, (_, id) => commandsFor(id)).flat());
  client.close();
}

function startService(name: string, args: string[]): Promise<Service> {
  const child = fork(join(import.meta.dirname, 'shop-service.ts'), args);
  children.push(child);
  return new Promise((resolve, reject) => {
    child.on('message', (port: number) => resolve({ name, pid: child.pid!, port }));
    child.on('error', reject).on('exit', () => reject(new Error(`the service with ${name} exited`)));
  });
}

async function measure(
  service: Service,
  redis: ServerProcess,
  load: (typeof LOADS)[number],
  seconds: number,
): Promise<Stats> {
  const url = `http://127.0.0.1:${service.port}${load.route}`;
  const [serviceMs, redisMs] = [cpuMs(service.pid), cpuMs(redis.pid)];
  const { requests, perSecond } = await measureByAutocannon({ url, connections: load.connections, duration: seconds });
  return {
    perSecond,
    service: ((cpuMs(service.pid) - serviceMs) * 1000) / requests,
    redis: ((cpuMs(redis.pid) - redisMs) * 1000) / requests,
  };
}

/**
 * Returns the table row of a service. Its ratios are computed within each round, which cancels drift in the machine's
 * speed between rounds.
 */
function rowOf(name: string, rounds: Stats[], reference: Stats[]): string {
  const { perSecond, service, redis } = mediansOf(rounds);
  const ratios = rounds.map((stats, i) => stats['perSecond'] / reference[i]['perSecond']).sort((a, b) => a - b);
  const quarter = ratios.length >> 2;
  const middleHalf = `${ratios[quarter].toFixed(2)}–${ratios.at(-1 - quarter)!.toFixed(2)}`;
  return tableLine([
    name,
    perSecond.toFixed(0),
    median(ratios).toFixed(2),
    middleHalf,
    service.toFixed(1),
    redis.toFixed(1),
  ]);
}

const page = new ResultPage('embedded-replica', 'An HTTP service with an embedded replica');
const masters: ServerProcess[] = [];
try {
  const path = await bundleLibrary();
  const services: Service[] = [];
  // Give each service its own server. Otherwise the embedded replica would spend CPU time applying the other services'
  // writes.
  for (const [name, kind, command] of SERVICES) {
    const redis = await ServerProcess.start({ command });
    masters.push(redis);
    await fill(redis);
    services.push(await startService(name, [kind, `redis://127.0.0.1:${redis.port}`, path, options.products]));
  }
  page.add('', `Medians of ${options.rounds} alternating runs. All servers are local, so there is no network latency.`);
  page.add(
    'The service with a Map neither shares nor persists its data. It shows the cost of HTTP alone, a lower bound for any store.',
  );
  page.add(
    'Each request chooses its keys at random. With cold keys, the client-side cache of node-redis 6 holds only a tenth of the products.',
  );
  for (const load of LOADS) {
    const run = (service: Service, seconds: number) =>
      measure(service, masters[services.indexOf(service)], load, seconds);
    // The first load also warms up Node's HTTP server, and autocannon.
    for (const service of services) await run(service, WARM_UP_SECONDS * (load === LOADS[0] ? 2 : 1));
    const results = await runInterleaved(services, Number(options.rounds), (service) =>
      run(service, Number(options.seconds)),
    );
    page.add('', `## ${load.title}`, '', `Connections: ${load.connections}.`, '');
    page.add(
      tableHead([
        'data from',
        'requests/s',
        '× the first',
        'interquartile range',
        'CPU of the service, µs',
        'CPU of the server, µs',
      ]),
    );
    for (const [i, { name }] of services.entries()) page.add(rowOf(name, results[i], results[0]));
  }
  page.save();
} finally {
  for (const child of children) child.kill();
  for (const redis of masters) await redis.remove();
}
