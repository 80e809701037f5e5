/** Names what limits the throughput of a workload: the clients, a hot shard, the disk or the cores. */
import { CORE_TO_JOIN } from '../../server/main/serving-workers.ts';
import type { TrialSettings } from './trial-settings.ts';
import { percent, SATURATED } from './tune-report.ts';

/** Means over a time of full load. Shares go from 0 to 1. */
export interface Evidence extends Pick<TrialSettings, 'workers' | 'shards' | 'fsync'> {
  readonly clients: number;
  readonly pipeline: number;
  /** The share of the commands that write. */
  readonly writes: number;
  /** See Run. */
  readonly generatorBusy: number;
  /** The cores that the server used, and those that nobody used. The latter is Infinity if it is not known. */
  readonly serverCores: number;
  readonly idleCores: number;
  /** The share of the time in which the journal was being synced. */
  readonly syncing: number;
  /** The share of the workers' busy time in which they spun for latches. */
  readonly spinning: number;
  /** The share of the clients' time in which their command was parked behind a busy latch. */
  readonly parked: number;
  readonly commandsPerHold: number;
  /** The busiest shard: its share of the time of all commands, and the share of the time in which it ran commands. */
  readonly hottestShare: number;
  readonly hottestBusy: number;
}

export interface Limit {
  readonly name: 'the clients' | 'a hot shard' | 'the disk' | 'the cores';
  readonly reason: string;
  readonly advice: string;
}

/** With `always`, replies wait for each sync. Other policies stop writes only when the syncs cannot keep up. */
const SYNCING_ALWAYS = 0.5;
const SYNCING_BEHIND = 0.9;
/** Writes that are spread evenly over the shards lose less than this to latches. */
const SPINNING = 0.15;
const PARKED = 0.4;
const HOT_SHARE = 0.75;
const HOT_BUSY = 0.5;
/** With fewer writes, most commands share the latch of a hot shard, so only lost time shows that it is a limit. */
const HOT_WRITES = 0.25;
/** The machine is full if fewer cores than this are idle. */
const FULL_MACHINE_CORES = 0.1;

const PIPELINES = 'Send pipelines: they share the system calls, which cost more than the commands.';

const workersAreBusy = ({ serverCores, workers }: Evidence) => serverCores >= SATURATED * workers;

function disk(seen: Evidence): Limit | null {
  const isAlways = seen.fsync === 'always';
  // Syncs follow each other as long as anybody writes, so beside busy workers or clients they prove nothing.
  if (workersAreBusy(seen) || seen.generatorBusy > SATURATED) return null;
  if (seen.syncing < (isAlways ? SYNCING_ALWAYS : SYNCING_BEHIND)) return null;
  return {
    name: 'the disk',
    reason: `Syncs of the journal took ${percent(seen.syncing)} of the time.`,
    advice: isAlways
      ? 'Send more writes at the same time, by pipelines or more clients: they share a sync.'
      : 'Put the data on a faster disk.',
  };
}

function hotShard(seen: Evidence): Limit | null {
  const { shards, writes, hottestShare, hottestBusy } = seen;
  const standsOut = shards > 1 && hottestShare >= HOT_SHARE;
  const losesTime = seen.spinning >= SPINNING || seen.parked >= PARKED;
  // If all its clients are at one worker, a hot shard has no collisions, and still other cores cannot help.
  const isSerial = standsOut && writes >= HOT_WRITES && hottestBusy >= HOT_BUSY;
  if (writes === 0 || !(losesTime || isSerial)) return null;
  return {
    name: 'a hot shard',
    reason:
      `The busiest shard had ${percent(hottestShare)} of the work, and ran commands ${percent(hottestBusy)} of the ` +
      'time. Its writes run one at a time.',
    advice: standsOut
      ? 'Spread the writes over more keys or hash tags, for example by splitting a counter.'
      : 'Use more shards, and give the keys of one command the same hash tag.',
  };
}

function busyGenerator({ generatorBusy, pipeline }: Evidence): Limit | null {
  if (generatorBusy <= SATURATED) return null;
  return {
    name: 'the clients',
    reason: `The load generator was busy ${percent(generatorBusy)} of the time, so the server may be faster.`,
    advice: pipeline === 1 ? PIPELINES : 'Give the clients more cores: raise --load-threads, or use another machine.',
  };
}

function cores(seen: Evidence): Limit | null {
  const hasNoFreeCore = seen.serverCores >= SATURATED && seen.idleCores < CORE_TO_JOIN;
  if (seen.serverCores < SATURATED && seen.idleCores < FULL_MACHINE_CORES)
    return {
      name: 'the cores',
      reason: 'No core was free, and the server got less than one.',
      advice: 'Stop the other programs on this machine, or give it more cores.',
    };
  // One worker serves a connection, however many cores there are.
  if (seen.clients === 1 || !(workersAreBusy(seen) || hasNoFreeCore)) return null;
  return {
    name: 'the cores',
    reason: hasNoFreeCore ? 'No core was free for more work.' : 'Each worker used a whole core.',
    advice: seen.pipeline === 1 ? PIPELINES : 'Give the server more cores, and as many workers.',
  };
}

const fewRequests = ({ clients, pipeline }: Evidence): Limit => ({
  name: 'the clients',
  reason: `Nothing was saturated, and commands came only ${clients * pipeline} at a time.`,
  advice: pipeline === 1 ? 'Use pipelines, or more connections.' : 'Use more connections: one worker serves each.',
});

/** Returns the limit. Waiting for a disk or a latch uses CPU too, so these two are ruled out before the cores. */
export function limitOf(seen: Evidence): Limit {
  return disk(seen) ?? hotShard(seen) ?? busyGenerator(seen) ?? cores(seen) ?? fewRequests(seen);
}

/** Returns the limit, its reason and the advice, and then the figures, so that the reader can judge a close case. */
export function limitSentences(seen: Evidence): string[] {
  const { name, reason, advice } = limitOf(seen);
  const idle = Number.isFinite(seen.idleCores) ? `, ${seen.idleCores.toFixed(1)} idle` : '';
  return [
    `The limit is ${name}. ${reason}`,
    advice,
    `Cores: ${seen.serverCores.toFixed(1)} used by the server${idle}. ` +
      `Busy: the load generator ${percent(seen.generatorBusy)}, the disk ${percent(seen.syncing)}.`,
    `Latches: ${seen.commandsPerHold.toFixed(1)} commands per hold. ` +
      `Time lost to them: workers ${percent(seen.spinning)}, clients ${percent(seen.parked)}.`,
  ];
}
