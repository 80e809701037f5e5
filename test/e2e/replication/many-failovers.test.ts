/**
 * Two Skein servers pass the master role back and forth while clients write. No write is lost or duplicated, and no
 * full sync is needed.
 *
 *   npm run test:long -- replication-failovers      1,000 times. On a quiet machine writes should stall for at most 100 ms at p99
 */
import { afterEach, expect, test } from 'vitest';
import { infoNumber } from '../../../bench/support/compare-servers.ts';
import { percentile } from '../../../bench/support/reply-times.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { eventually, haveSameDigest, untilShown } from './info-waits.ts';

const FAILOVERS = Number(process.env['FAILOVERS'] ?? 10);
/** There is one client for each of these pipeline depths. */
const PIPELINES = [1, 1, 4, 16];
const WRITES_BETWEEN = 20;

/**
 * Increments its own key, so each reply shows whether all earlier writes were executed exactly once. After a READONLY
 * error it switches to the other server.
 */
class CountingClient {
  count = 0;
  /** The longest time between two acknowledged writes. */
  stallMs = 0;
  isStopped = false;
  readonly ended: Promise<void>;

  constructor(connections: readonly RespClient[], key: string, pipeline: number) {
    this.ended = this.write(connections, key, pipeline);
  }

  private async write(connections: readonly RespClient[], key: string, pipeline: number): Promise<void> {
    let lastMs = performance.now();
    for (let at = 0; !this.isStopped;) {
      const replies = await connections[at].pipeline(Array(pipeline).fill(['INCR', key]));
      const counts = replies.filter((reply) => !(reply instanceof ReplyError && reply.message.startsWith('READONLY')));
      for (const count of counts)
        if (count !== ++this.count) throw new Error(`write ${this.count} of ${key} got ${JSON.stringify(count)}`);
      if (counts.length < pipeline) at = 1 - at;
      if (counts.length === 0) continue;
      this.stallMs = Math.max(this.stallMs, performance.now() - lastMs);
      lastMs = performance.now();
    }
  }
}

/** Returns the longest stall of any client, for each failover. */
async function failOverAndBack(admins: readonly RespClient[], clients: readonly CountingClient[]): Promise<number[]> {
  const stalls: number[] = [];
  for (let turn = 0; turn < FAILOVERS; turn++) {
    const [from, to] = turn % 2 === 0 ? admins : admins.toReversed();
    for (const client of clients) client.stallMs = 0;
    await from.must('FAILOVER');
    await untilShown(to, /role:master.*state=online/s);
    await untilShown(from, /master_link_status:up.*master_failover_state:no-failover/s);
    const goals = clients.map(({ count }) => count + WRITES_BETWEEN);
    await eventually('all write to the new master', () => clients.every(({ count }, at) => count >= goals[at]));
    stalls.push(Math.max(...clients.map(({ stallMs }) => stallMs)));
  }
  for (const client of clients) client.isStopped = true;
  return stalls;
}

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test(`${FAILOVERS} failovers under load lose no write`, async () => {
  const options = { appendonly: 'yes', 'enable-debug-command': 'yes' };
  const start = () => servers.start({ command: SKEIN, options, skeinOptions: { workers: 2 } });
  const both = [await start(), await start()];
  const connect = () => Promise.all(both.map((server) => server.connect()));
  const admins = await connect();
  await admins[1].must('REPLICAOF', '127.0.0.1', both[0].port);
  await untilShown(admins[1], /master_link_status:up/);
  await untilShown(admins[0], /state=online/);
  const connections = await Promise.all(PIPELINES.map(connect));
  const clients = PIPELINES.map((pipeline, at) => new CountingClient(connections[at], `counter:${at}`, pipeline));

  const [stalls] = await Promise.all([failOverAndBack(admins, clients), ...clients.map(({ ended }) => ended)]);
  await eventually('equal digests', () => haveSameDigest(admins[0], admins[1]));
  const [median, p99, longest] = [0.5, 0.99, 1].map((share) => percentile(stalls, share).toFixed(1));
  const writes = clients.reduce((sum, { count }) => sum + count, 0);
  process.stdout.write(
    `${FAILOVERS} failovers, ${writes} writes; stall in ms: median ${median}, p99 ${p99}, longest ${longest}\n`,
  );
  expect(await Promise.all(both.map((server) => infoNumber(server, 'sync_full')))).toEqual([1, 0]);
});
