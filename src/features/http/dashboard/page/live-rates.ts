/** Computes what happened between two snapshots, because the server only counts from its start. */
import type { ServerSnapshot } from './server-snapshot.ts';

/** A column of the charts. A value is null if there is nothing to show, such as the latency while no command ran. */
export interface Sample {
  readonly timeMs: number;
  readonly commands: number | null;
  readonly median: number | null;
  readonly p99: number | null;
  readonly p999: number | null;
  readonly memory: number | null;
  readonly hitRatio: number | null;
  readonly received: number | null;
  readonly sent: number | null;
  readonly clients: number | null;
}
export type Measure = Exclude<keyof Sample, 'timeMs'>;

export function emptySample(timeMs: number): Sample {
  const nothing = { commands: null, median: null, p99: null, p999: null, memory: null, hitRatio: null };
  return { timeMs, ...nothing, received: null, sent: null, clients: null };
}

export function secondsBetween(before: ServerSnapshot, now: ServerSnapshot): number {
  return Math.max(0.001, (now.timeMs - before.timeMs) / 1000);
}

/** Returns the growth of a counter. It can start over by a restart, or by CONFIG RESETSTAT. */
function grownBy(before: number, now: number): number {
  return now >= before ? now - before : now;
}

export function sampleBetween(before: ServerSnapshot, now: ServerSnapshot): Sample {
  const seconds = secondsBetween(before, now);
  const grown = (field: string) => grownBy(before.info.number(field), now.info.number(field));
  const hits = grown('keyspace_hits');
  const lookups = hits + grown('keyspace_misses');
  const [median, p99, p999] = percentilesBetween(before, now, [0.5, 0.99, 0.999]);
  return {
    timeMs: now.timeMs,
    commands: grown('total_commands_processed') / seconds,
    median,
    p99,
    p999,
    memory: now.info.number('used_memory'),
    hitRatio: lookups === 0 ? null : hits / lookups,
    received: grown('total_net_input_bytes') / seconds,
    sent: grown('total_net_output_bytes') / seconds,
    clients: now.info.number('connected_clients'),
  };
}

/** Returns, for each share, the time in µs that this share of the calls did not exceed. All are null if there was no call. */
export function percentilesBetween(
  before: ServerSnapshot,
  now: ServerSnapshot,
  shares: readonly number[],
): (number | null)[] {
  const earlier = new Map(before.latency);
  const steps = now.latency
    .map(([micros, calls]) => ({ micros, calls: grownBy(earlier.get(micros) ?? 0, calls) }))
    .sort((a, b) => a.micros - b.micros);
  const total = steps.reduce((sum, { calls }) => sum + calls, 0);
  if (total === 0) return shares.map(() => null);
  return shares.map((share) => {
    let seen = 0;
    const step = steps.find(({ calls }) => (seen += calls) >= share * total - 1e-6);
    return (step ?? steps[steps.length - 1]).micros;
  });
}

export interface CommandRate {
  readonly name: string;
  /** The number of calls per second. */
  readonly calls: number;
  readonly errors: number;
  readonly meanMicros: number;
  /** The share of one processor core that the command used. */
  readonly load: number;
}

/** Returns the commands that ran, those that took most time first. */
export function commandRates(before: ServerSnapshot, now: ServerSnapshot): CommandRate[] {
  const seconds = secondsBetween(before, now);
  const earlier = new Map(before.info.groups('cmdstat_'));
  const rates = now.info.groups('cmdstat_').map(([name, values]) => {
    const grown = (field: string) => grownBy(earlier.get(name)?.[field] ?? 0, values[field]);
    const calls = grown('calls');
    const micros = grown('usec');
    return {
      name: name.replace('|', ' ').toUpperCase(),
      calls: calls / seconds,
      errors: (grown('failed_calls') + grown('rejected_calls')) / seconds,
      meanMicros: calls === 0 ? 0 : micros / calls,
      load: micros / seconds / 1e6,
    };
  });
  return rates.filter(({ calls, errors }) => calls + errors > 0).sort((a, b) => b.load - a.load);
}

export interface ShardRate {
  readonly keys: number;
  readonly bytes: number;
  /** The share of the time in which it ran commands. */
  readonly load: number;
  /** The number of waits for its latch per second. */
  readonly latchWaits: number;
  /** Bytes of the journal that are not on stable storage. */
  readonly unsynced: number;
}

export function shardRates(before: ServerSnapshot, now: ServerSnapshot): ShardRate[] {
  const seconds = secondsBetween(before, now);
  return now.shards.map((shard, i) => {
    const earlier = before.shards[i] ?? shard;
    return {
      keys: shard.keys,
      bytes: shard.bytes,
      load: Math.min(1, grownBy(earlier.busyMicros, shard.busyMicros) / seconds / 1e6),
      latchWaits: grownBy(earlier.latchWaits, shard.latchWaits) / seconds,
      unsynced: Math.max(0, shard.journalHead - shard.journalDurable),
    };
  });
}
