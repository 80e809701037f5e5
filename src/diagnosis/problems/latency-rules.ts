/** Rules about clients that wait: stalls, slow commands, the disk, the CPU quota and throttled writes. */
import type { Evidence } from '../evidence.ts';
import { commandName, integer, percent } from '../evidence-text.ts';
import type { Interval } from '../interval.ts';
import { type Finding, findingIf, MIN_SECONDS, type Rule } from './rule.ts';

/** The stalls of one cause are a problem if they add up to this share of the time. */
const STALLED = 0.02;
/** A command is a problem if its slow calls take this share of a worker's time, and this long on average. */
const SLOW = { load: 0.05, meanMs: 10 };
/** This many Pub/Sub patterns explain slow calls of PUBLISH. */
const MANY_PATTERNS = 1000;
/** SCAN is a problem if it takes this share of a worker's time. */
const SCANNING = 0.25;
/** The CPU quota is a problem if it is exhausted in this share of its periods, as in kube-prometheus's alert. */
const THROTTLED = 0.25;
const MIN_THROTTLED_PERIODS = 3;

const SPLIT_WORK =
  'Find the arguments and the client with SLOWLOG GET. Split the work: use SCAN, smaller ranges or values, or ' +
  'shorter scripts.';
const CHECK_DISK = 'Check the disk with iostat -x. Move other programs off the disk, or use a faster one.';
const RAISE_QUOTA = "Raise or remove the container's CPU limit. More workers would exhaust the quota sooner.";

/** The keys are the causes in INFO's `stalls_<cause>`. `text` continues a sentence after "because". */
export const STALL_ADVICE = {
  command: { text: 'commands ran for that long', nextStep: SPLIT_WORK },
  disk: { text: 'a write or fsync blocked', nextStep: CHECK_DISK },
  gc: {
    text: 'of garbage collection',
    nextStep: 'Look for scripts and queries that build large tables or results, and make those smaller.',
  },
  snapshot: {
    text: 'of a snapshot or an AOF rewrite',
    nextStep: 'Take backups from a replica or at quiet times. If writes were throttled, raise snapshot-memory.',
  },
  cpu_quota: { text: 'the CPU quota was exhausted', nextStep: RAISE_QUOTA },
  cpu_contention: {
    text: 'other threads or programs occupied the cores',
    nextStep: 'Move other programs off this machine, or add cores.',
  },
  suspended: {
    text: 'the operating system did not run the thread',
    nextStep: 'Check for swapping (vmstat), a paused or overcommitted virtual machine, and SIGSTOP.',
  },
  other: {
    text: 'of work that no measured cause explains',
    nextStep: 'Look for bursts of pipelines or connections and for very large values, and spread them out.',
  },
} as const;

/** Returns the next step for slow calls of a command. `detail` is empty, or a sentence to append to the evidence. */
function adviceFor(interval: Interval, name: string): { detail: string; nextStep: string } {
  const patterns = interval.value('pubsub_patterns');
  if (name !== 'publish' || patterns < MANY_PATTERNS) return { detail: '', nextStep: SPLIT_WORK };
  return {
    detail: ` Each message is matched against ${integer(patterns)} patterns.`,
    nextStep: 'Subscribe to channels by name instead of by pattern.',
  };
}

function stalls(interval: Interval, { seconds, slowCalls: [slowest] }: Evidence): Finding[] {
  return Object.entries(STALL_ADVICE).flatMap(([cause, { text, nextStep }]) => {
    const [count, ms] = ['count', 'total_ms'].map((part) => interval.delta(`stalls_${cause}`, part));
    const advice = cause === 'command' && slowest ? adviceFor(interval, slowest.name) : null;
    const suspect = advice ? ` ${commandName(slowest.name)} had the most time in slow calls.${advice.detail}` : '';
    const times = count === 1 ? 'once' : `${integer(count)} times`;
    const evidence = `Workers stalled ${times}, for ${integer(ms)} ms in total, because ${text}.${suspect}`;
    return findingIf(ms >= STALLED * 1000 * Math.max(seconds, MIN_SECONDS), evidence, advice?.nextStep ?? nextStep);
  });
}

function slowCommands(interval: Interval, { seconds, slowCalls }: Evidence): Finding[] {
  return slowCalls.flatMap(({ name, calls, load }) => {
    const meanMs = (1000 * load * seconds) / calls;
    const { detail, nextStep } = adviceFor(interval, name);
    return findingIf(
      load * seconds >= SLOW.load * Math.max(seconds, MIN_SECONDS) && meanMs >= SLOW.meanMs,
      `Slow calls of ${commandName(name)} took ${integer(meanMs)} ms on average, and ${percent(load)} of a worker's time.${detail}`,
      nextStep,
    );
  });
}

export const LATENCY_RULES: readonly Rule[] = [
  { kind: 'stalls', severity: 'warning', find: stalls },
  { kind: 'slow-commands', severity: 'warning', find: slowCommands },
  {
    kind: 'scans-frequent',
    severity: 'warning',
    find(interval, { seconds }) {
      const load = interval.delta('cmdstat_scan', 'usec') / (1e6 * Math.max(seconds, MIN_SECONDS));
      return findingIf(
        load >= SCANNING,
        `SCAN took ${percent(load)} of a worker's time. Each iteration visits all keys, whatever its pattern.`,
        'Keep the names of related keys in a set, instead of searching for them. Let a one-time scan pause between calls.',
      );
    },
  },
  {
    kind: 'disk-slow',
    severity: 'warning',
    find: (interval) =>
      interval.names(/^disk_slow_(?!causes$)(.+)/).map((cause) => ({
        evidence: `${interval.text(`disk_slow_${cause}`)} See disk_wait_${cause} in INFO.`,
        nextStep: cause === 'write' ? `${CHECK_DISK} Very large values also make single writes slow.` : CHECK_DISK,
      })),
  },
  {
    kind: 'cpu-throttled',
    severity: 'warning',
    find(interval) {
      const throttled = interval.delta('cpu_quota_throttled_periods');
      const share = throttled / Math.max(1, interval.delta('cpu_quota_periods'));
      return findingIf(
        share >= THROTTLED && throttled >= MIN_THROTTLED_PERIODS,
        `The CPU quota was exhausted in ${percent(share)} of its periods.`,
        RAISE_QUOTA,
      );
    },
  },
  {
    kind: 'writes-throttled',
    severity: 'warning',
    find: (interval, { throttledWrites }) => [
      ...findingIf(
        throttledWrites > 0,
        `Writes that waited because a snapshot had reached its memory limit: ${integer(throttledWrites)}.`,
        'Raise snapshot-memory if the machine has the memory, or take snapshots at times with fewer writes.',
      ),
      ...findingIf(
        interval.value('repl_lag_holds_writes') === 1,
        'Writes wait because a replica is more than repl-lag-limit behind.',
        "Check the replica's CPU, disk and network.",
      ),
    ],
  },
];
