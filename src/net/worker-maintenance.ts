/** Maintenance of a worker's own shards, and of those whose worker is stuck (rule "stuck workers"). */
import { ShardMaintenance } from '../dispatch/shard-maintenance.ts';
import { FIRST_WORKER } from '../shard/shared-memory.ts';
import { REST_MS } from './periodic-tasks.ts';
import type { WorkerThread } from './worker-thread.ts';

/** Other workers maintain the shards of a worker whose event loop has not turned for this long. */
const STUCK_MS = 1000;

export interface Maintenance {
  /** Does some maintenance at unix time `nowMs`, and continues in the next event loop iteration if there is more. */
  run(nowMs: number): void;
  /** The interval while the server rests: keys expire as punctually as under load. */
  restMs(): number;
}

export function shardMaintenance(worker: WorkerThread): Maintenance {
  const { host, access, start, executor, args, reply, latency, dispatcher, durability } = worker;
  const { latches, headers, heartbeats, process } = access;
  const ownerOf = access.owners.ofShard;
  const shards = new ShardMaintenance({
    ...{ ctx: executor.ctx, latches, headers, process, args, reply, steadyMs: host.clock.steadyMs },
    owns: (shard) => ownerOf[shard] === start.worker,
    isAbandoned: (shard, nowMs) => heartbeats.ageMs(FIRST_WORKER + ownerOf[shard], nowMs) > STUCK_MS,
  });
  let scheduled = false;
  const run = (nowMs: number): void => {
    const hasMore = latency.time('expire-cycle', () => {
      const more = shards.tick(nowMs);
      dispatcher.publish();
      return more;
    });
    latency.time('aof-write', () => durability.drainAll());
    if (!hasMore || scheduled) return;
    scheduled = true;
    host.soon(() => {
      scheduled = false;
      run(worker.readClock());
    });
  };
  const restMs = (): number => {
    const everyMs = 1000 / worker.settings.number('hz');
    return Math.max(Math.min(shards.nextDeadline() - host.clock.wallMs(), REST_MS), everyMs);
  };
  return { run, restMs };
}
