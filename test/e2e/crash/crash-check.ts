/**
 * Checks the data recovered after a crash. The keys of each client must match one prefix of its commands that includes
 * all durable ones. After a power loss with different fsync policies, each shard may have its own prefix, but a command
 * that changed several shards must be present in all of them or in none.
 */
import { shardOfSlot, slotOf } from '../../../src/storage/keyspace/slot.ts';
import type { ClientHistory, KeyValues } from './crash-load.ts';
import { recordChecked } from './fault-tally.ts';

export interface Durability {
  readonly shards: number;
  /** True after a power loss with different fsync policies. */
  readonly hasPrefixPerShard?: boolean;
  /** Returns the length of the prefix of the client's commands that must have survived on `shard`. */
  readonly durable: (history: ClientHistory, shard: number) => number;
}

/** A range of history positions over which a shard's keys did not change: [first, next run's first). */
interface Run {
  readonly first: number;
  readonly state: KeyValues;
}

function shardOf(key: string, shards: number): number {
  const bytes = Buffer.from(key, 'latin1');
  return shardOfSlot(slotOf(bytes, 0, bytes.length), shards);
}

function textOf(state: KeyValues, keys: readonly string[]): string {
  return JSON.stringify(keys.map((key) => state.get(key) ?? null)).slice(0, 400);
}

function areSame(a: KeyValues, b: KeyValues, keys: readonly string[]): boolean {
  return keys.every((key) => a.get(key) === b.get(key));
}

function runsOf({ states }: ClientHistory, keys: readonly string[]): Run[] {
  const runs: Run[] = [{ first: 0, state: states[0] }];
  for (let first = 1; first < states.length; first++)
    if (!areSame(states[first], states[first - 1], keys)) runs.push({ first, state: states[first] });
  return runs;
}

/**
 * Throws unless the recovered values `found` are consistent with the client's history and the durability guarantee
 * `promise`.
 */
export function checkRecovered(history: ClientHistory, found: KeyValues, promise: Durability): void {
  const keysByShard = Map.groupBy(history.keys, (key) => shardOf(key, promise.shards));
  const shards = [...keysByShard.keys()];
  const runs = shards.map((shard) => runsOf(history, keysByShard.get(shard)!));
  const fitting = shards.map((shard, s) => {
    const min = promise.durable(history, shard);
    const keys = keysByShard.get(shard)!;
    const fits = runs[s].flatMap((run, i) => {
      const last = (runs[s][i + 1]?.first ?? history.states.length) - 1;
      return last >= min && areSame(run.state, found, keys) ? [i] : [];
    });
    if (fits.length === 0) throw lost(history, shard, min, runs[s], found, keys);
    return fits.reverse(); // Latest run first.
  });
  if (!choose(runs, fitting, []))
    throw new Error(
      `client ${history.client}: a command over several shards came back in part: ${reached(shards, runs, fitting)}`,
    );
  const durable = Math.max(0, ...shards.map((shard) => promise.durable(history, shard)));
  const isPrefix = history.states.findLastIndex((state) => areSame(state, found, history.keys)) >= durable;
  if (!isPrefix && !promise.hasPrefixPerShard)
    throw new Error(
      `client ${history.client}: the data is no prefix of the commands: ${reached(shards, runs, fitting)}`,
    );
  recordChecked(durable);
}

/**
 * Searches by backtracking for one candidate run per shard such that no cross-shard command is applied on only some of
 * its shards.
 */
function choose(runs: readonly Run[][], fitting: readonly number[][], taken: number[]): boolean {
  const s = taken.length;
  if (s === runs.length) return true;
  return fitting[s].some(
    (run) => taken.every((other, t) => whole(runs[s], run, runs[t], other)) && choose(runs, fitting, [...taken, run]),
  );
}

/**
 * Returns whether run `runA` of shard `a` is consistent with run `runB` of shard `b`. A command that changed both
 * shards starts a run in both, so either both shards or neither must have reached it.
 */
function whole(a: readonly Run[], runA: number, b: readonly Run[], runB: number): boolean {
  const reachedA = a[runA].first;
  const reachedB = b[runB].first;
  const [low, high] = reachedA < reachedB ? [reachedA, reachedB] : [reachedB, reachedA];
  const ahead = new Set((reachedA < reachedB ? b : a).map(({ first }) => first).filter((p) => p > low && p <= high));
  return !(reachedA < reachedB ? a : b).some(({ first }) => ahead.has(first));
}

function lost(
  history: ClientHistory,
  shard: number,
  min: number,
  runs: readonly Run[],
  found: KeyValues,
  keys: readonly string[],
): Error {
  const older = runs.findLastIndex((run) => areSame(run.state, found, keys));
  const known = older < 0 ? 'a state that never was' : `the state after command ${runs[older].first}`;
  const next = runs[older + 1]?.first ?? 0;
  const command = next > 0 ? `; lost: ${history.commands[next - 1].join(' ').slice(0, 80)}` : '';
  return new Error(
    `client ${history.client}, shard ${shard}: ${known} came back, but ${min} of ${history.commands.length} commands must be there${command}` +
      `\n  found ${textOf(found, keys)}\n  latest ${textOf(runs[runs.length - 1].state, keys)}`,
  );
}

function reached(shards: readonly number[], runs: readonly Run[][], fitting: readonly number[][]): string {
  return shards.map((shard, s) => `shard ${shard} after command ${runs[s][fitting[s][0]].first}`).join(', ');
}

/** Requires every acknowledged command to be durable. */
export const ACKNOWLEDGED = (history: ClientHistory): number => history.ackedAtMs.length;
/** Requires nothing to be durable, so any prefix is allowed. */
export const NOTHING = (): number => 0;
/** Requires the commands that were acknowledged by `momentMs`. */
export function acknowledgedBefore(momentMs: number): (history: ClientHistory) => number {
  return (history) => history.ackedAtMs.filter((ms) => ms <= momentMs).length;
}
