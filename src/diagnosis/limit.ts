/** Names what limits a server. docs/guide/tuning.md lists the rules and their thresholds. */
import { type Evidence, evidenceBetween, type ServerSample } from './evidence.ts';
import { evidenceLines, integer, keyText, percent } from './evidence-text.ts';

const HEADLINES = {
  idle: 'The server is idle.',
  clients: 'The limit is the clients.',
  cores: 'The limit is the cores.',
  'hot-key': 'The limit is a hot key.',
  'hot-shard': 'The limit is a hot shard.',
  'slow-command': 'The limit is a slow command.',
  disk: 'The limit is the disk.',
  memory: 'The limit is memory.',
} as const;

export interface Limit {
  readonly kind: keyof typeof HEADLINES;
  readonly reason: string;
  readonly nextStep: string;
}

export interface Diagnosis extends Limit {
  readonly headline: string;
  readonly evidence: readonly string[];
}

/** A thread that is busy for this share of the time can do no more. */
export const SATURATED = 0.9;
/** The server asks for another worker at this busy share, and needs this much of a free core to add one. */
const BUSY_WORKER = 0.8;
const FREE_CORE = 0.75;
/** The machine is full if fewer cores than this are free. */
const FULL_MACHINE_CORES = 0.1;
/** Workers that get less CPU time per busy time are waiting for the scheduler. */
const STARVED = 0.7;
/** Health checks alone stay below this number of commands per second. */
const IDLE_RATE = 10;
/** The share of the time from which clients' waits for the disk are the limit. */
const DISK_WAITING = 0.5;
/** Events per change to the data from which memory is the limit. */
const REFUSED_WRITES = 0.01;
const EVICTIONS = 0.1;
/** Slow calls must take this share of the workers' busy time. The bounds are shares of one worker's time. */
const SLOW = { share: 0.25, min: 0.1, max: 0.4 };
/** Writes that are spread evenly over the shards lose less than this to latches. */
const SPINNING = 0.15;
const PARKED = 0.4;
/** A shard stands out with this share of the command time, or with this multiple of an even share. */
const HOT_SHARE = 0.75;
const HOT_FACTOR = 4;
/** The busy share of a hot shard. Its worker also needs time to parse commands and to send replies. */
const HOT_BUSY = 0.25;
/** With fewer changes per command, most commands share the latch, so only lost time shows that a shard is a limit. */
const HOT_WRITES = 0.25;
/** A hot key explains a hot shard if its larger and its smaller share reach these parts of the shard's share. */
const HOT_KEY = { larger: 0.5, smaller: 0.05 };

const PIPELINES = 'Send pipelines: they share the system calls, which cost more than the commands.';
const FASTER_DISK = 'Put the data on a faster disk, or stop other programs that use this one.';

/** The diagnosis of a server that answers BUSY. It needs no samples, because such a server also refuses INFO. */
export const BUSY_SCRIPT: Diagnosis = {
  kind: 'slow-command',
  headline: HEADLINES['slow-command'],
  reason: 'A script has run for longer than busy-reply-threshold, so commands get BUSY.',
  nextStep: 'Stop the script with SCRIPT KILL or FUNCTION KILL.',
  evidence: [],
};

const hasPipelines = ({ pipeline }: Evidence) => pipeline >= 2;
const timeShare = (share: number) => `${percent(Math.min(1, share))} of the time`;

/** Finds the states in which the server refuses or suspends commands. */
function outage({ notReady, isPaused }: Evidence): Limit | null {
  const diskError = notReady['disk-full'] ?? notReady['disk-failed'] ?? notReady['save-failed'];
  if (diskError !== undefined)
    return { kind: 'disk', reason: diskError, nextStep: 'Free space or repair the disk. The log has the error.' };
  if ('busy-script' in notReady) return BUSY_SCRIPT;
  if (!isPaused) return null;
  return { kind: 'clients', reason: 'Clients are paused.', nextStep: 'Wait for the timeout, or send CLIENT UNPAUSE.' };
}

function outOfMemory({ oomErrors, throttledWrites, changes }: Evidence): Limit | null {
  if (oomErrors > REFUSED_WRITES * changes)
    return {
      kind: 'memory',
      reason: `${integer(oomErrors)} commands were refused with OOM.`,
      nextStep:
        'Raise the limit that INFO memory shows as reached (maxmemory, a memory-rule or the container), delete data, ' +
        'or choose a policy that evicts keys.',
    };
  if (throttledWrites <= REFUSED_WRITES * changes) return null;
  return {
    kind: 'memory',
    reason: `${integer(throttledWrites)} writes waited because a snapshot had reached its memory limit.`,
    nextStep: 'Raise snapshot-memory, or save when there are fewer writes.',
  };
}

function disk(seen: Evidence, generatorBusy: number): Limit | null {
  // Syncs follow each other as long as anybody writes, so beside saturated workers or clients they prove nothing.
  if (seen.serverCores >= SATURATED * seen.maxWorkers || generatorBusy > SATURATED) return null;
  // No client waits for the cause `fsync`. Workers write in parallel, so the cause `write` is a sum over them.
  const { fsync = 0, write = 0, ...others } = seen.diskWaits;
  const waits = Object.entries({ ...others, write: write / Math.max(1, seen.busyWorkers) });
  const [cause, share] = waits.sort(([, a], [, b]) => b - a)[0];
  if (share >= DISK_WAITING)
    return {
      kind: 'disk',
      reason: `Clients waited for the disk ${timeShare(share)} (disk_wait_${cause} in INFO).`,
      nextStep: ['always', 'consensus_log'].includes(cause)
        ? 'Send more writes at the same time, by pipelines or more clients: they share a sync. Or use a faster disk.'
        : FASTER_DISK,
    };
  if (fsync < SATURATED) return null;
  return { kind: 'disk', reason: `Syncs of the journal took ${timeShare(fsync)}.`, nextStep: FASTER_DISK };
}

function slowCommand({ slowCalls, busyWorkers, serverCores, seconds }: Evidence): Limit | null {
  const minLoad = Math.min(SLOW.max, Math.max(SLOW.min, SLOW.share * busyWorkers));
  // Any call is slow if the scheduler interrupts it. So the time without a core does not count against a command whose
  // calls are mostly fast.
  const offCpu = Math.max(0, busyWorkers - serverCores);
  const slow = slowCalls.find(({ load, share }) => load - (share >= 0.5 ? 0 : offCpu) >= minLoad);
  if (slow === undefined) return null;
  const { name, calls, load } = slow;
  return {
    kind: 'slow-command',
    reason:
      `${name.toUpperCase()} took ${percent(load)} of a worker's time, in ${integer(calls)} slow ` +
      `call${calls === 1 ? '' : 's'} of ${integer((1000 * load * seconds) / calls)} ms on average.`,
    nextStep:
      'Find the arguments and the client with SLOWLOG GET (calls above slowlog-log-slower-than). Split the work: ' +
      'use SCAN, smaller ranges or shorter scripts.',
  };
}

/** A command counts in the statistics only when it ends, so a running command shows only in INFO health. */
function stuckCommand({ notReady: { stuck } }: Evidence): Limit | null {
  if (stuck === undefined) return null;
  return { kind: 'slow-command', reason: stuck, nextStep: 'Read the log, and SLOWLOG GET once the command has ended.' };
}

function hotSpot(seen: Evidence): Limit | null {
  const { shards, changes, hottestShare, hottestBusy, keys } = seen;
  const key = keys?.find(
    ({ cpu, net }) =>
      Math.max(cpu, net) >= HOT_KEY.larger * hottestShare && Math.min(cpu, net) >= HOT_KEY.smaller * hottestShare,
  );
  const standsOut = shards > 1 ? hottestShare >= Math.min(HOT_SHARE, HOT_FACTOR / shards) : key !== undefined;
  const isBusy = hottestBusy >= (seen.busiestWorker >= BUSY_WORKER ? HOT_BUSY : 2 * HOT_BUSY);
  // If all its clients are at one worker, a hot shard has no collisions, and still other cores cannot help.
  const isSerial = standsOut && isBusy && changes >= HOT_WRITES * seen.commands;
  const losesTime = seen.busiestWorker >= HOT_BUSY && (seen.spinning >= SPINNING || seen.parked >= PARKED);
  if (changes === 0 || !(losesTime || isSerial)) return null;
  if (!standsOut)
    return {
      kind: 'hot-shard',
      reason: `Workers lost ${percent(seen.spinning)} of their time to shard latches, and clients ${percent(seen.parked)}.`,
      nextStep: 'Use more shards, and give the keys of one command the same hash tag.',
    };
  const reason =
    `Shard ${seen.hottestShard} had ${percent(hottestShare)} of the command time, and was busy ` +
    `${timeShare(hottestBusy)}. Its writes run one at a time.`;
  if (key !== undefined)
    return {
      kind: 'hot-key',
      reason: `${keyText(key)}. ${reason}`,
      nextStep: 'Split the key into several keys without a common hash tag, or combine its writes in the client.',
    };
  const cause =
    keys === null ? 'Track keys with HOTKEYS to see if one key is the cause.' : 'No single key is the cause.';
  return { kind: 'hot-shard', reason, nextStep: `Spread the writes over more hash tags. ${cause}` };
}

function evictions({ evictedKeys, changes }: Evidence): Limit | null {
  if (evictedKeys <= EVICTIONS * changes) return null;
  return {
    kind: 'memory',
    reason: `${integer(evictedKeys)} keys were evicted during ${integer(changes)} changes to the data.`,
    nextStep:
      "Raise maxmemory, the memory-rule or the container's limit. A cache with a good hit ratio needs no change.",
  };
}

function busyGenerator(seen: Evidence, generatorBusy: number): Limit | null {
  if (generatorBusy <= SATURATED) return null;
  return {
    kind: 'clients',
    reason: `The load generator was busy ${timeShare(generatorBusy)}, so the server may be faster.`,
    nextStep: hasPipelines(seen) ? 'Give the clients more cores: raise --load-threads.' : PIPELINES,
  };
}

function idle({ commands, seconds, busiestWorker, notReady }: Evidence): Limit | null {
  if (commands >= IDLE_RATE * seconds || busiestWorker >= BUSY_WORKER) return null;
  return {
    kind: 'idle',
    reason: `The server ran fewer than ${IDLE_RATE} commands per second. Rejected and relayed commands do not count.`,
    nextStep:
      Object.keys(notReady).length > 0
        ? 'The server is not ready, so it may reject commands. Resolve the cause that INFO health names.'
        : 'Look again under load. If this node relays or redirects commands, watch the node that runs them.',
  };
}

function cores(seen: Evidence): Limit | null {
  const { serverCores, freeCores, busyWorkers } = seen;
  const hasBusyWorker = seen.busiestWorker >= BUSY_WORKER;
  const isStarved = hasBusyWorker && serverCores < STARVED * busyWorkers;
  if (isStarved || (serverCores < SATURATED && freeCores < FULL_MACHINE_CORES))
    return {
      kind: 'cores',
      reason: `The server competed for the CPU, and got ${serverCores.toFixed(1)} cores.`,
      nextStep: "Stop other programs on this machine, raise the container's CPU limit, or add cores.",
    };
  // One worker serves a connection, however many cores there are.
  if (seen.clients === 1 || !hasBusyWorker) return null;
  const hasFreeCore = freeCores >= FREE_CORE;
  if (hasFreeCore && busyWorkers < BUSY_WORKER * seen.maxWorkers) return null;
  const more = hasFreeCore ? 'Raise the setting workers to use more cores.' : 'Give the server more cores.';
  return {
    kind: 'cores',
    reason: hasFreeCore ? 'All workers were busy.' : 'No core was free for more work.',
    nextStep: hasPipelines(seen) ? more : `${PIPELINES} ${more}`,
  };
}

function clients(seen: Evidence): Limit {
  return {
    kind: 'clients',
    reason:
      seen.busiestWorker >= BUSY_WORKER
        ? `One worker was busy ${timeShare(seen.busiestWorker)}, but the load was not spread over more workers.`
        : 'Nothing in the server was saturated: it waited for the clients or the network.',
    nextStep: hasPipelines(seen)
      ? 'Use more connections: one worker serves each.'
      : 'Use pipelines, or more connections.',
  };
}

/** Causes come before their symptoms: a slow command also makes a shard hot, and a hot shard also uses CPU. */
const RULES = [outage, outOfMemory, disk, slowCommand, stuckCommand, hotSpot, evictions, busyGenerator, idle, cores];

/** Returns the result of the first rule that applies. See `diagnose` for `generatorBusy`. */
export function limitOf(seen: Evidence, generatorBusy: number): Limit {
  for (const rule of RULES) {
    const limit = rule(seen, generatorBusy);
    if (limit !== null) return limit;
  }
  return clients(seen);
}

/**
 * Returns what limited a server between two samples, or null if the samples cannot be compared. A caller that generates
 * the load passes `generatorBusy`, the share of the time in which its busiest thread did not wait for the server.
 */
export function diagnose(before: ServerSample, after: ServerSample, generatorBusy = 0): Diagnosis | null {
  const seen = evidenceBetween(before, after);
  if (seen === null) return null;
  const limit = limitOf(seen, generatorBusy);
  return { ...limit, headline: HEADLINES[limit.kind], evidence: evidenceLines(seen) };
}
