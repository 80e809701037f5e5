/**
 * Measures a RENAME that takes a large value to another shard: its duration, its CPU time, and how long a client of
 * other keys in the same two shards waits meanwhile.
 *
 *   npm run bench -- rename [--rounds 3] [--only <pattern>]
 *     [--shards 2,16] [--workers <number>] [--peers redis,valkey] [--commit <commit>] [--set name=value]
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import type { Command } from '../../test/support/resp-client.ts';
import { waitUntil } from '../../test/support/wait-until.ts';
import { chooseServers, LINEUP_OPTIONS, type RunningServer, SETTINGS_NOTE, withServers } from '../support/lineup.ts';
import { cpuMs } from '../support/process-use.ts';
import { ResultPage } from '../support/result-page.ts';
import { fixed, positiveNumber, tableHead, tableLine } from '../support/run-options.ts';
import { sendAll } from '../support/server-data.ts';

/** The slots of these keys, 3300 and 15495, are in different shards. */
const [SOURCE, DESTINATION] = ['b', 'a'];
const PROBE_INTERVAL_MS = 2;

function* million(name: string, element: (n: number) => Command): Iterable<Command> {
  for (let first = 0; first < 1e6; first += 1000)
    yield [name, SOURCE, ...Array.from({ length: 1000 }, (_, i) => element(first + i)).flat()];
}

const VALUES: Record<string, () => Iterable<Command>> = {
  'sorted set, a million members': () => million('ZADD', (n) => [Math.imul(n, 0x9e3779b1), `member:${n}`]),
  'set, a million members': () => million('SADD', (n) => [`member:${n}`]),
  'hash, a million fields': () => million('HSET', (n) => [`field:${n}`, `value:${n}`]),
  'list, 300 elements of 1 MB': () => new Array(300).fill(['RPUSH', SOURCE, Buffer.alloc(1e6, 'v')]),
};

async function measure({ process: server }: RunningServer, commands: Iterable<Command>) {
  const [client, other] = [await server.connect(), await server.connect()];
  const isFreed = async () => String(await client.must('INFO', 'memory')).includes('lazyfree_pending_objects:0');
  await sendAll(server, commands, 10);
  await client.must('SET', `{${SOURCE}}other`, 0);
  await client.must('WAITAOF', 1, 0, 0);
  const [beganMs, cpuBefore] = [performance.now(), cpuMs(server.pid)];
  const result = { ms: -1, cpuMs: 0, freeingMs: 0, waitMs: 0 };
  const renamed = client.must('RENAME', SOURCE, DESTINATION).finally(() => {
    result.ms = performance.now() - beganMs;
    result.cpuMs = cpuMs(server.pid) - cpuBefore;
  });
  for (let n = 0; result.ms < 0; n++) {
    const sentMs = performance.now();
    await other.must('INCR', `{${n % 2 === 0 ? SOURCE : DESTINATION}}other`);
    result.waitMs = Math.max(result.waitMs, performance.now() - sentMs);
    await sleep(PROBE_INTERVAL_MS);
  }
  await renamed;
  await waitUntil('the source is freed', isFreed);
  result.freeingMs = cpuMs(server.pid) - cpuBefore - result.cpuMs;
  await client.must('DEL', DESTINATION);
  await waitUntil('the destination is freed', isFreed);
  for (const one of [client, other]) one.close();
  return result;
}

const { values } = parseArgs({
  options: { ...LINEUP_OPTIONS, rounds: { type: 'string', default: '3' }, only: { type: 'string', default: '' } },
});
const rounds = positiveNumber('rounds', values.rounds);
const specs = await chooseServers(values);
const page = new ResultPage('rename', 'RENAME of a large value across shards');
page.add(
  '',
  SETTINGS_NOTE,
  `A second client increments other keys of the same two shards every ${PROBE_INTERVAL_MS} ms, and records its longest wait. The source is freed in the background after the reply.`,
  `All figures are in ms. They are medians of ${rounds} rounds, except for the last column.`,
  '',
  tableHead(['value', 'server', 'duration', 'CPU', 'CPU after the reply', 'longest wait', 'in the worst round']),
);
for (const [title, commands] of Object.entries(VALUES)) {
  if (!new RegExp(values.only).test(title)) continue;
  const results = await withServers(specs, {}, (servers) =>
    runInterleaved(servers, rounds, (server) => measure(server, commands())),
  );
  for (const [i, runs] of results.entries()) {
    const figures = [...Object.values(mediansOf(runs)), Math.max(...runs.map((run) => run.waitMs))];
    page.add(tableLine([title, specs[i].name, ...figures.map((figure) => fixed(figure))]));
  }
}
page.save();
