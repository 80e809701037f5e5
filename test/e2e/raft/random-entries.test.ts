/**
 * All nodes have the same data after random commands of all types, while leaders change, nodes restart, the log is
 * compacted and connections move. The data is compared after every step, because later writes and flushes would hide a
 * difference.
 *
 *   npm run test:long -- raft-random        many more commands
 */
import * as fc from 'fast-check';
import { afterEach, expect, test } from 'vitest';
import { PROPERTY_SEED as SEED } from '../../support/property-seed.ts';
import { ConnectionLost } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { pipelines } from '../replication/replicated-arbitraries.ts';
import { ask, RaftGroup, raftInfo } from './raft-group.ts';
import { untilSameData } from './same-data.ts';

const STEPS = Number(process.env['RAFT_STEPS'] ?? 24);
const REPLAY = `PROPERTY_SEED=${SEED} RAFT_STEPS=${STEPS} npx vitest run test/e2e/raft/random-entries`;
/** Only the long run, which sets RAFT_STEPS, also tests two regions. */
const REGIONS = process.env['RAFT_STEPS'] === undefined ? [1] : [1, 2];
const CLIENTS = 4;
const STEPS_PER_EVENT = 4;
const PIPELINE = pipelines(25);
const OPTIONS = { workers: 2, shards: 4, hz: 100, 'raft-snapshot-after': '32kb', 'raft-log-keep': 0 };

const group = new RaftGroup();
afterEach(() => group.removeAll());

/** Each event runs while commands are in flight. */
const EVENTS: ((leader: ServerProcess) => Promise<unknown>)[] = [
  (leader) => ask(group.others(leader)[0], 'CLUSTER', 'FAILOVER'),
  (leader) => Promise.all([ask(leader, 'BGREWRITEAOF'), ask(leader, 'DEBUG', 'SHUFFLE-CLIENTS')]),
  (leader) => leader.kill(),
  () => Promise.all(group.running.map((node) => ask(node, 'BGREWRITEAOF'))),
  () => Promise.all(group.nodes.filter((node) => !node.running).map((node) => group.restart(node))),
  async (leader) => {
    await ask(leader, 'CONFIG', 'SET', 'workers', 1);
    await ask(group.others(leader)[1], 'CLUSTER', 'FAILOVER');
    await ask(leader, 'CONFIG', 'SET', 'workers', 2);
  },
];

function unlessLost(error: unknown): Buffer[] {
  if (error instanceof ConnectionLost) return [];
  throw error;
}

test.each(REGIONS)(
  'random commands leave the same data on all nodes, with %i regions',
  async (regions) => {
    await group.start(3, { ...OPTIONS, 'raft-regions': regions });
    let succeeded = 0;
    for (let step = 1; step <= STEPS; step++) {
      const leader = await group.leader();
      const clients = await Promise.all(Array.from({ length: CLIENTS }, () => leader.connect()));
      const sent = await fc.sample(fc.noBias(PIPELINE), { seed: SEED + step, numRuns: CLIENTS });
      const replies = Promise.all(clients.map((client, at) => client.pipelineRaw(sent[at]).catch(unlessLost)));
      if (step % STEPS_PER_EVENT === 0) await EVENTS[(step / STEPS_PER_EVENT - 1) % EVENTS.length](leader);
      succeeded += (await replies).flat().filter((reply) => !String(reply).startsWith('-')).length;
      for (const client of clients) client.close();
      await untilSameData(group, `in step ${step}; ${REPLAY}`);
    }
    expect(succeeded).toBeGreaterThan(30 * STEPS);
    expect(group.logs(), REPLAY).not.toContain('BUG');
    const info = await raftInfo(await group.leader());
    expect(Number(info['raft_term'])).toBeGreaterThan(3);
    expect(Number(info['raft_snapshot_index'])).toBeGreaterThan(10);
  },
  10_000 * STEPS,
);
