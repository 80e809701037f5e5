/**
 * Induces each kind of bottleneck in a running server, and checks that `skein tune --live` identifies it. It needs an
 * idle machine with at least two cores and a temporary directory on a disk, takes about 80 seconds, and fails if a
 * diagnosis is wrong.
 *
 *   npm run bench -- limits [--only regex] [--verbose]
 */
import { tmpdir } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { bundleServer } from '../../build/cached-build.ts';
import type { Limit } from '../../src/diagnosis/limit.ts';
import { diagnoseLive } from '../../src/tools/tune/diagnose-server.ts';
import { LoadGenerator } from '../../src/tools/tune/load-generator.ts';
import { withServers } from '../../src/tools/tune/run-tune.ts';
import { ask, withLink } from '../../src/tools/tune/server-questions.ts';
import type { TrialServers } from '../../src/tools/tune/trial-servers.ts';
import { baselineOf, defaultChoices, type TrialSettings } from '../../src/tools/tune/trial-settings.ts';
import { DEFAULT_WORKLOAD, type Workload } from '../../src/tools/tune/workload.ts';
import { createKeys } from '../../src/tools/tune/workload-data.ts';
import { print } from '../support/run-options.ts';

const WARM_MS = 2000;
const WATCH_MS = 3000;
const LOAD_MS = WARM_MS + WATCH_MS + 500;

interface Plant {
  readonly load?: Partial<Workload>;
  readonly settings?: Partial<TrialSettings>;
  /** The arguments of CONFIG SET. */
  readonly config?: string;
  /** A command that an additional client repeats, with pauses of 10 ms. */
  readonly repeated?: string;
}

const INCR = { mix: { incr: 1 }, pipeline: 64 };
const PLANTS: readonly [kind: Limit['kind'], name: string, plant: Plant][] = [
  ['idle', 'no load', {}],
  ['none', 'one client without a pipeline', { load: { clients: 1 } }],
  ['none', 'a few writes to one key', { repeated: 'INCR counter' }],
  ['cores', 'writes to all keys', { load: INCR }],
  ['cores', 'one worker', { load: { pipeline: 64 }, settings: { workers: 1 } }],
  ['hot-key', 'writes to one of 100,000 keys', { load: { ...INCR, hotPercent: 100 } }],
  ['hot-key', '80 % of the writes to one key', { load: { ...INCR, hotPercent: 80 } }],
  ['hot-shard', 'writes to one hash tag', { load: { ...INCR, slots: 'one' } }],
  ['slow-command', 'KEYS beside other load', { load: {}, repeated: 'KEYS *x*y' }],
  ['disk', 'appendfsync always', { load: { mix: { set: 1 }, clients: 2 }, settings: { fsync: 'always' } }],
  ['memory', 'evictions', { load: { mix: { set: 1 } }, config: 'maxmemory-policy allkeys-lru maxmemory 16mb' }],
];

async function diagnosePlant(servers: TrialServers, generator: LoadGenerator, plant: Plant) {
  const target = await servers.start({ ...baselineOf(defaultChoices(2), 'off'), ...plant.settings });
  const workload = { ...DEFAULT_WORKLOAD, ...plant.load };
  if (plant.load) await createKeys(target, workload);
  const { config, repeated } = plant;
  if (config) await withLink(target, (link) => ask(link, 'CONFIG', 'SET', ...config.split(' ')));
  const access = { host: '127.0.0.1', port: target.port, socket: '', tls: null, user: '', password: target.password! };
  const endMs = performance.now() + LOAD_MS;
  const [report] = await Promise.all([
    pause(WARM_MS).then(() => diagnoseLive(access, WATCH_MS / 1000, () => pause(WATCH_MS))),
    plant.load && generator.measure(target, workload, LOAD_MS, 0),
    repeated &&
      withLink(target, async (link) => {
        for (; performance.now() < endMs; await pause(10)) await ask(link, ...repeated.split(' '));
      }),
  ]);
  await servers.stopAll();
  return report;
}

const { values } = parseArgs({ options: { only: { type: 'string', default: '' }, verbose: { type: 'boolean' } } });
const generator = new LoadGenerator();
await withServers(await bundleServer(), tmpdir(), async (servers) => {
  for (const [kind, name, plant] of PLANTS.filter(([kind]) => new RegExp(values.only).test(kind))) {
    const report = await diagnosePlant(servers, generator, plant);
    const isRight = report.limit?.kind === kind;
    print(`${isRight ? 'ok   ' : 'WRONG'} ${kind}, ${name}: ${report.limit?.headline} ${report.limit?.reason}`);
    if (!isRight || values.verbose) print(...report.evidence.map((line) => `        ${line}`));
    if (!isRight) process.exitCode = 1;
  }
}).finally(() => generator.close());
