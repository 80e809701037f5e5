/**
 * `npm run bench -- reloads`: what the users of an application notice of `pm2 reload` and of edits under `node
 * --watch`, with a background server and with the peers. It measures the packed package.
 *
 *   --rounds 5    --restarts 10 (in each round)    --megabytes 400
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import type * as Library from '../../../src/embedded/package-entry.ts';
import { median, runInterleaved } from '../../../src/tools/tune/rounds.ts';
import { pm2In } from '../../../test/e2e/toolchains/pm2.ts';
import { stopBackgroundServer } from '../../../test/support/background-server.ts';
import { freePort } from '../../../test/support/free-port.ts';
import { installPackage } from '../../../test/support/packed-package.ts';
import { pauseFor, waitUntil } from '../../../test/support/wait-until.ts';
import { withServers } from '../../support/lineup.ts';
import { peers } from '../../support/peers.ts';
import { ResultPage } from '../../support/result-page.ts';
import { fixed, positiveNumber, tableHead, tableLine } from '../../support/run-options.ts';

const CLIENTS = 4;
const CLIENT_PAUSE_MS = 40;
const GOAL_MS = 250;

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    restarts: { type: 'string', default: '10' },
    megabytes: { type: 'string', default: '400' },
  },
});
const rounds = positiveNumber('rounds', values.rounds);
const restarts = positiveNumber('restarts', values.restarts);
const megabytes = positiveNumber('megabytes', values.megabytes);
const project = mkdtempSync(join(tmpdir(), 'skein-reloads-'));
const port = await freePort();
const pm2 = pm2In(project, port);
let lastId = 0;

/** Sends requests until `stop` is called. */
class Load {
  readonly accepted: string[] = [];
  failed = 0;
  longestMs = 0;
  /** The process that has answered last. */
  pid = '';
  private isRunning = true;
  private readonly waitsForPort: boolean;
  private readonly clients: Promise<void>[];

  constructor(waitsForPort: boolean) {
    this.waitsForPort = waitsForPort;
    this.clients = Array.from({ length: CLIENTS }, () => this.run());
  }

  async stop(): Promise<void> {
    this.isRunning = false;
    await Promise.all(this.clients);
  }

  private async run(): Promise<void> {
    for (; this.isRunning; await pauseFor(CLIENT_PAUSE_MS)) {
      const began = performance.now();
      await this.request(String(++lastId));
      this.longestMs = Math.max(this.longestMs, performance.now() - began);
    }
  }

  private async request(id: string): Promise<void> {
    for (; this.isRunning; await pauseFor(10)) {
      const response = await fetch(`http://127.0.0.1:${port}/${id}`, { headers: { connection: 'close' } }).catch(
        (error) =>
          this.waitsForPort && ['ECONNREFUSED', 'ECONNRESET'].includes(error.cause?.code) ? null : Response.error(),
      );
      if (response === null) continue;
      if (!response.ok) return void this.failed++;
      this.pid = await response.text();
      return void this.accepted.push(id);
    }
  }
}

interface Application {
  /** Resolves when the new code serves. */
  restart(load: Load): Promise<unknown>;
  stop(): Promise<unknown>;
}

function edit(): void {
  writeFileSync(join(project, 'app.mjs'), `import '${import.meta.resolve('./reloaded-app.ts')}'; // ${lastId}\n`);
}

async function underPm2(REDIS_URL: string): Promise<Application> {
  const app = { script: 'app.mjs', exec_mode: 'cluster', instances: 2, wait_ready: true, env: { REDIS_URL } };
  const apps = [{ ...app, listen_timeout: 60_000, kill_timeout: 60_000 }];
  writeFileSync(join(project, 'ecosystem.json'), JSON.stringify({ apps }));
  await pm2('start', 'ecosystem.json');
  return { restart: () => pm2('reload', 'all'), stop: () => pm2('delete', 'all') };
}

async function underWatch(REDIS_URL: string): Promise<Application> {
  const env = { ...process.env, REDIS_URL, PORT: String(port) };
  const watcher = spawn(process.execPath, ['--watch', 'app.mjs'], {
    cwd: project,
    env,
    stdio: ['ignore', 'ignore', 2],
  });
  const isListening = () =>
    fetch(`http://127.0.0.1:${port}/0`, { headers: { connection: 'close' } }).then(Boolean, () => false);
  return {
    async restart(load) {
      const { pid } = load;
      edit();
      await waitUntil('the edit to take effect', () => load.pid !== pid);
    },
    async stop() {
      watcher.kill();
      await once(watcher, 'exit');
      await waitUntil('the application to exit', async () => !(await isListening()));
    },
  };
}

interface Target {
  readonly name: string;
  /** The application's REDIS_URL. */
  readonly url: string;
  readonly client: Redis;
}

/** Restarts the application under load. Returns the longest request of each restart, and what went wrong. */
async function measure({ url, client }: Target, start: typeof underPm2) {
  edit();
  const application = await start(url);
  // Under `--watch` nothing listens between two processes, so a request waits for the port, as behind a proxy.
  const load = new Load(start === underWatch);
  const longestMs: number[] = [];
  await waitUntil('the first reply', () => load.pid !== '');
  for (let i = 0; i < restarts; i++) {
    await pauseFor(200);
    load.longestMs = 0;
    await application.restart(load);
    await pauseFor(200);
    longestMs.push(load.longestMs);
  }
  await load.stop();
  await waitUntil('the queue to drain', async () => (await client.exists('bull:jobs:wait', 'bull:jobs:active')) === 0);
  await application.stop();
  const lost = (await client.smismember('done', load.accepted)).filter((isDone) => !isDone).length;
  return { longestMs, lost, failed: load.failed, requests: load.accepted.length + load.failed };
}

async function fill({ client }: Target): Promise<void> {
  for (let megabyte = 0; megabyte < megabytes; megabyte++)
    await client.mset(Array.from({ length: 1000 }, (_, i) => [`old:${megabyte}:${i}`, randomBytes(1000)]).flat());
  await waitUntil('the rewrite', async () => /aof_rewrite_in_progress:0/.test(await client.info('persistence')));
}

const page = new ResultPage('reloads', 'Restarts of an application');
page.add(
  '',
  `${CLIENTS} clients call an application that uses node-redis, ioredis and BullMQ, beside ${megabytes} MB of other data.`,
  `It restarts ${rounds * restarts} times for each row, in ${rounds} alternating rounds. PM2 runs two workers. Under \`--watch\`, a request waits until the next process listens.`,
  `The goal is no failed request, no lost job, and no request that takes ${GOAL_MS} ms longer than the longest beside Valkey.`,
  '',
  tableHead([
    'restart',
    'server',
    'requests',
    'failed',
    'lost jobs',
    'longest of a restart, median ms',
    'longest, ms',
    'goal',
  ]),
);
const specs = peers().map(([name, command]) => ({ name, command }));
await withServers(specs, {}, async (servers) => {
  await installPackage(project);
  const { createServer } = createRequire(join(project, 'app.mjs'))('skein-server') as typeof Library;
  const skein = await createServer({ dir: join(project, 'data'), background: { idleTimeout: 3_600_000 } });
  const targets: Target[] = [
    ...servers.map(({ name, process }) => ({
      name,
      url: `redis://127.0.0.1:${process.port}`,
      client: new Redis(process.port),
    })),
    { name: 'Skein, `background`', url: '', client: new Redis(skein.url, { retryStrategy: null }) },
  ];
  await skein.close();
  for (const target of targets) await fill(target);
  for (const [title, start] of [
    ['`pm2 reload`', underPm2],
    ['`node --watch`', underWatch],
  ] as const) {
    const results = await runInterleaved(targets, rounds, (target) => measure(target, start));
    const longest = results.map((turns) => turns.flatMap(({ longestMs }) => longestMs));
    const limitMs = Math.max(...longest[targets.findIndex(({ name }) => name.startsWith('Valkey'))]) + GOAL_MS;
    for (const [i, { name, url }] of targets.entries()) {
      const [requests, failed, lost] = (['requests', 'failed', 'lost'] as const).map((count) =>
        results[i].reduce((sum, turn) => sum + turn[count], 0),
      );
      const maxMs = Math.max(...longest[i]);
      const goal = failed + lost === 0 && maxMs <= limitMs ? 'met' : '**missed**';
      const times = [median(longest[i]), maxMs].map((ms) => fixed(ms, 0));
      page.add(tableLine([title, name, ...[requests, failed, lost].map(String), ...times, url === '' ? goal : '']));
    }
  }
  for (const { client } of targets) client.disconnect();
}).finally(async () => {
  await pm2('kill');
  await stopBackgroundServer(join(project, 'data'));
  rmSync(project, { recursive: true });
});
page.save();
