/** Computes rates from two snapshots, because the server reports only cumulative counters. */
import { grownBy, secondsBetween } from '../load-sample.ts';
import type { ServerSnapshot } from './server-snapshot.ts';

export interface CommandRate {
  readonly name: string;
  /** The number of calls per second. */
  readonly calls: number;
  readonly errors: number;
  readonly meanMicros: number;
  /** The share of one processor core that the command used. */
  readonly load: number;
}

/**
 * Returns the commands that ran between the snapshots, sorted by descending execution time. Excludes the dashboard's
 * own calls.
 */
export function commandRates(before: ServerSnapshot, now: ServerSnapshot): CommandRate[] {
  const seconds = secondsBetween(before, now);
  const earlier = new Map(before.info.groups('cmdstat_'));
  const rates = now.info.groups('cmdstat_').map(([name, values]) => {
    const grown = (field: string) => grownBy(earlier.get(name)?.[field] ?? 0, values[field]);
    const own = (index: number) => grownBy(before.ownCommands[name]?.[index] ?? 0, now.ownCommands[name]?.[index] ?? 0);
    const calls = grownBy(own(0), grown('calls'));
    const micros = calls === 0 ? 0 : (grown('usec') * calls) / grown('calls');
    return {
      name: name.replace('|', ' ').toUpperCase(),
      calls: calls / seconds,
      errors: grownBy(own(1), grown('failed_calls') + grown('rejected_calls')) / seconds,
      meanMicros: calls === 0 ? 0 : micros / calls,
      load: micros / seconds / 1e6,
    };
  });
  return rates.filter(({ calls, errors }) => calls + errors > 0).sort((a, b) => b.load - a.load);
}

export interface ShardRate {
  readonly keys: number;
  readonly bytes: number;
  /** The fraction of time for which the shard was executing commands. */
  readonly load: number;
  /** The fraction of time for which commands held the shard's latch exclusively. */
  readonly latchUtilization: number;
  /** The number of waits for the shard's latch per second. */
  readonly latchWaits: number;
  /** Bytes of the journal that are not on stable storage. */
  readonly unsynced: number;
  /** The fsync policy. */
  readonly fsync: string;
  /** The mean duration of a sync, or null if the shard was not synced. */
  readonly syncMicros: number | null;
}

/** Returns one entry per shard, by its number. Sizes are those of `now`, and rates are means since `before`. */
export function shardRates(before: ServerSnapshot, now: ServerSnapshot): ShardRate[] {
  const seconds = secondsBetween(before, now);
  return now.shards.map((shard, i) => {
    const earlier = before.shards[i] ?? shard;
    const syncs = grownBy(earlier.syncs, shard.syncs);
    return {
      keys: shard.keys,
      bytes: shard.bytes,
      load: Math.min(1, grownBy(earlier.busyMicros, shard.busyMicros) / seconds / 1e6),
      latchUtilization: Math.min(1, grownBy(earlier.heldMicros, shard.heldMicros) / seconds / 1e6),
      latchWaits: grownBy(earlier.latchWaits, shard.latchWaits) / seconds,
      unsynced: Math.max(0, shard.journalHead - shard.journalDurable),
      fsync: shard.fsync,
      syncMicros: syncs === 0 ? null : (1000 * grownBy(earlier.syncMs, shard.syncMs)) / syncs,
    };
  });
}

export interface LatchRates {
  /** The mean number of commands per latch acquisition, or null if no latch was acquired. */
  readonly commandsPerHold: number | null;
  /** The fraction of the workers' busy time spent spinning on latches. */
  readonly spinning: number;
  /** The mean number of clients whose command was parked, waiting for a latch. */
  readonly waitingClients: number;
}

/** Returns the latch statistics between two snapshots, averaged over all workers. */
export function latchRates(before: ServerSnapshot, now: ServerSnapshot): LatchRates {
  const grown = (field: string) => grownBy(before.info.number(field), now.info.number(field));
  const [holds, busyMicros] = [grown('latch_holds'), grown('eventloop_duration_sum')];
  return {
    commandsPerHold: holds === 0 ? null : grown('latch_commands') / holds,
    spinning: busyMicros === 0 ? 0 : Math.min(1, grown('latch_spin_usec') / busyMicros),
    waitingClients: grown('latch_wait_usec') / secondsBetween(before, now) / 1e6,
  };
}
