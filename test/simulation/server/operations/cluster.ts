/** Moves of slots, and planned failovers in a cluster. */
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Server } from '../server.ts';
import { type Cluster, TAG_SLOTS } from '../topologies/cluster.ts';
import { type Operation, type Operator, textOf } from './operator.ts';
import { linksOf } from './replication.ts';

const ONLY = ['cluster'] as const;
/** With tiny thresholds a RESTORE has thousands of steps, after each of which its worker may be stopped. */
const SLOW_RESTORE_MS = 60_000;

interface Move {
  readonly cluster: Cluster;
  /** The slot of a hash tag, and a range of its owner that contains it. */
  readonly slot: number;
  readonly range: string;
  readonly source: Server;
  readonly target: Server;
}

function drawMove({ run }: Operator, choice: SeededChoice): Move {
  const cluster = run.topology as Cluster;
  const slot = choice.one(TAG_SLOTS);
  const source = cluster.ownerOf(slot);
  const ends = [-1, 1].map((side) => {
    let end = slot;
    for (let left = choice.one([0, 3]); left > 0 && cluster.ownerOf(end + side) === source; left--) end += side;
    return end;
  });
  const target = choice.one(cluster.copies().filter(([master]) => master !== source))[0];
  run.plannedMoves++;
  return { cluster, slot, range: ends.join(' '), source, target };
}

const migrateSlots = ({ cluster, range, target }: Move): string =>
  `CLUSTER MIGRATESLOTS SLOTSRANGE ${range} NODE ${cluster.idOf(target)}`;

/** Waits until the nodes agree that `owner` has the slot, and no other master has keys of it. */
async function expectOwner(operator: Operator, { cluster, slot }: Move, owner: Server): Promise<void> {
  await operator.until('the nodes to agree', () => cluster.settle());
  operator.require(cluster.ownerOf(slot) === owner, `slot ${slot} does not belong to ${owner.name}`);
  await operator.until('the deletion of the copies', async () => {
    for (const server of cluster.copies().flatMap((servers) => (servers[0] === owner ? [] : servers))) {
      const count = await operator.run.call(server, 'CLUSTER', 'COUNTKEYSINSLOT', String(slot));
      if (count !== 0) return `${server.name} has ${textOf(count)} keys in slot ${slot}`;
    }
    return null;
  });
}

/** Waits for the end of the source's newest migration, and checks that the slot is where its state says. */
async function untilMigrationEnds(operator: Operator, move: Move): Promise<Map<string, string>> {
  let job = new Map<string, string>();
  await operator.until('the end of the migration', async () => {
    const jobs = (await operator.run.call(move.source, 'CLUSTER', 'GETSLOTMIGRATIONS')) as Map<string, string>[];
    job = jobs.find((one) => one.get('operation') === 'EXPORT') ?? job;
    return /^(success|failed|cancelled)$/.test(job.get('state')!) ? null : textOf(job);
  });
  operator.require(job.get('slot_ranges') === move.range.replace(' ', '-'), `it is reported as ${textOf(job)}`);
  await expectOwner(operator, move, job.get('state') === 'success' ? move.target : move.source);
  return job;
}

/** A migration is aborted by a flush, a full target or `snapshot-memory` (docs/guide/cluster.md). */
function expectState(operator: Operator, job: Map<string, string>, states: readonly string[]): boolean {
  if (states.includes(job.get('state')!)) return job.get('state') === states[0];
  if (operator.hasMetFlush) return operator.exempt('a flush');
  const hasSnapshotLimit = operator.run.servers.some(({ settings }) => (settings['snapshot-memory'] ?? '0') !== '0');
  if (hasSnapshotLimit && job.get('message')!.endsWith('(snapshot-memory)')) return operator.exempt('snapshot-memory');
  operator.require(operator.hasMemoryLimit && /OOM|memory/.test(job.get('message')!), `it ends as ${textOf(job)}`);
  return operator.exempt('a memory limit');
}

export const CLUSTER_OPERATIONS = {
  'CLUSTER MIGRATESLOTS': {
    topologies: ONLY,
    causes: ['a stopped migration'],
    async run(operator, _, choice) {
      const move = drawMove(operator, choice);
      await operator.expect(move.source, [migrateSlots(move), /^OK$/]);
      return expectState(operator, await untilMigrationEnds(operator, move), ['success']);
    },
  },
  'CLUSTER CANCELSLOTMIGRATIONS': {
    topologies: ONLY,
    causes: ['a stopped migration'],
    async run(operator, _, choice) {
      const move = drawMove(operator, choice);
      const begin = [migrateSlots(move), /^OK$/] as const;
      if (choice.chance(0.3)) {
        operator.suspend([move.target], 100);
        await operator.expect(
          move.source,
          begin,
          [begin[0], /already migrating/],
          ['CLUSTER CANCELSLOTMIGRATIONS', /^OK$/],
        );
        return expectState(operator, await untilMigrationEnds(operator, move), ['cancelled']);
      }
      await operator.expect(move.source, begin);
      await operator.run.loop.pause(20 * operator.run.plan.network.latencyMs * choice.fraction());
      await operator.expect(move.source, ['CLUSTER CANCELSLOTMIGRATIONS', /^OK$|No migrations ongoing/]);
      return expectState(operator, await untilMigrationEnds(operator, move), ['cancelled', 'success']);
    },
  },
  'a move by keys': {
    topologies: ONLY,
    causes: [],
    async run(operator, _, choice) {
      const { run } = operator;
      const move = drawMove(operator, choice);
      // These keys may exceed a limit of the target, which the operator lifts only after the load.
      if (operator.hasMemoryLimit || run.plan.features.includes('large values')) return false;
      await move.cluster.beginMove(move.slot, move.source, move.target, 5, SLOW_RESTORE_MS);
      operator.require(!move.cluster.hasOpenMove, 'one of its commands has failed');
      return expectOwner(operator, move, move.target);
    },
  },
  'a move by keys that is given up': {
    topologies: ONLY,
    causes: ['a stopped migration'],
    async run(operator, _, choice) {
      const move = drawMove(operator, choice);
      const { cluster, source, target } = move;
      const [server, other, state, refusal] = choice.one([
        [source, target, 'MIGRATING', /manually migrated/],
        [target, source, 'IMPORTING', /manually imported/],
      ] as const);
      // No client uses this slot.
      const slot = TAG_SLOTS.map((one) => one + 100).find((one) => cluster.ownerOf(one) === source);
      if (slot === undefined) return false;
      await operator.expect(server, [`CLUSTER SETSLOT ${slot} ${state} ${cluster.idOf(other)}`, /^OK$/]);
      await operator.expect(source, [migrateSlots(move), server === source ? refusal : /^OK$/]);
      if (server === target) {
        const stop = async () => textOf(await operator.run.call(source, 'CLUSTER', 'GETSLOTMIGRATIONS'));
        await operator.until('the refusal', async () =>
          refusal.test(await stop()) || operator.hasMetFlush ? null : 'none',
        );
      }
      await operator.expect(server, [`CLUSTER SETSLOT ${slot} STABLE`, /^OK$/]);
      return server === source ? expectOwner(operator, move, source) : untilMigrationEnds(operator, move);
    },
  },
  'CLUSTER FAILOVER of a replica': {
    topologies: ONLY,
    causes: ['a broken link', 'an election'],
    async run(operator, _, choice) {
      const links = await linksOf(operator.run);
      if (links.length === 0) return false;
      const { replica, source } = choice.one(links);
      await operator.expect(replica, ['CLUSTER FAILOVER', /^OK$/]);
      await operator.untilInfo(replica, 'replication', 'the promotion', (info) => info['role'] === 'master');
      return operator.untilInfo(source, 'replication', 'the demotion', (info) => info['master_host'] === replica.ip);
    },
  },
} satisfies Record<string, Operation>;
