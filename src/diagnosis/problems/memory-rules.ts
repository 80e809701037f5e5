/** Rules about memory that is exhausted, nearly exhausted or wasted, and about keys that are discarded. */
import { integer, percent } from '../evidence-text.ts';
import { findingIf, MIN_SECONDS, megabytes, NEAR_LIMIT, type Rule } from './rule.ts';

/** Evictions of keys or scripts count from this many per second. */
const EVICTION_RATE = 10;
/** A cache thrashes if it evicts while more than a third of the reads miss. */
const MISSES_PER_HIT = 0.5;
/** The allocator is fragmented if it wastes this many bytes, and its pages are this many times the size of the data. */
const FRAGMENTED = { bytes: 100 * 2 ** 20, ratio: 1.5 };
/** Growth is a problem if it would exhaust the memory within this time. */
const FULL_WITHIN_SECONDS = 900;
/** Below this share of the limit, one large value would be extrapolated too far. */
const FILLING_FROM = 0.1;
const REDUCE_DATA =
  'Delete data or let it expire (skein cli --bigkeys finds large keys), or raise the limit if the machine has the ' +
  'memory. Choose an allkeys policy only if every key may be lost.';

const nearLimit = (what: string, bytes: number, limitName: string, limit: number, nextStep = REDUCE_DATA) =>
  findingIf(
    limit > 0 && bytes > NEAR_LIMIT * limit,
    `${what} uses ${megabytes(bytes)}, and ${limitName} is ${megabytes(limit)}.`,
    nextStep,
  );

export const MEMORY_RULES: readonly Rule[] = [
  {
    kind: 'writes-refused',
    severity: 'critical',
    find(interval, { oomErrors }) {
      const policy = interval.text('maxmemory_policy');
      const scope = policy.startsWith('volatile') ? ', which evicts only keys that have an expiry time' : '';
      return findingIf(
        oomErrors > 0,
        `Commands refused with OOM: ${integer(oomErrors)}. The policy is ${policy}${scope}.`,
        `The error names the limit: maxmemory, a memory-rule or the container. ${REDUCE_DATA}`,
      );
    },
  },
  {
    kind: 'memory-high',
    severity: 'warning',
    find(interval) {
      if (interval.text('maxmemory_policy') !== 'noeviction') return [];
      const bytes = interval.value('used_memory') - interval.value('mem_not_counted_for_evict');
      return nearLimit('The data cannot be evicted. It', bytes, 'maxmemory', interval.value('maxmemory'));
    },
  },
  {
    kind: 'memory-filling',
    severity: 'warning',
    find(interval, { seconds }) {
      const limit =
        interval.value('maxmemory') || interval.value('container_max_data') || interval.value('total_system_memory');
      const growth = interval.delta('allocator_allocated') / Math.max(seconds, MIN_SECONDS);
      const free = limit - interval.value('allocator_allocated');
      const isPartlyFull = free > 0 && free <= (1 - FILLING_FROM) * limit;
      return findingIf(
        interval.text('maxmemory_policy') === 'noeviction' && isPartlyFull && free < growth * FULL_WITHIN_SECONDS,
        `The data grows by ${megabytes(60 * growth)} per minute, and would reach ${megabytes(limit)} in ${integer(free / growth)} s.`,
        'Unless this is an import that fits, look for a queue without consumers (skein cli --bigkeys), or for keys without an expiry time.',
      );
    },
  },
  {
    kind: 'container-memory-high',
    severity: 'warning',
    // A cache that may evict any key is meant to fill its container.
    find: (interval) =>
      interval.text('maxmemory_policy').startsWith('allkeys')
        ? []
        : nearLimit(
            'The data',
            interval.value('allocator_allocated'),
            'its share of the container',
            interval.value('container_max_data'),
          ),
  },
  {
    kind: 'machine-memory-high',
    severity: 'warning',
    find: (interval) =>
      nearLimit(
        'The process',
        interval.value('used_memory_rss'),
        "the machine's memory",
        interval.value('total_system_memory'),
        'Delete data or add memory before the kernel kills the process. Then set maxmemory.',
      ),
  },
  {
    kind: 'cache-thrashing',
    severity: 'warning',
    find(interval) {
      const [hits, misses] = [interval.rate('keyspace_hits'), interval.rate('keyspace_misses')];
      const evictions = interval.rate('evicted_keys');
      return findingIf(
        evictions >= EVICTION_RATE && misses > MISSES_PER_HIT * hits,
        `${integer(evictions)} keys were evicted per second, and ${percent(misses / (hits + misses))} of the reads missed.`,
        'The working set does not fit. Unless client buffers take the memory, raise the memory limit, or cache less. A memory-rule protects keys that must stay.',
      );
    },
  },
  {
    kind: 'flushes-repeated',
    severity: 'warning',
    find(interval) {
      const calls = interval.delta('cmdstat_flushdb', 'calls') + interval.delta('cmdstat_flushall', 'calls');
      return findingIf(
        calls > 1,
        `FLUSHDB or FLUSHALL ran ${integer(calls)} times, and deleted the keys of all clients of the database.`,
        'Give the application that flushes its own database or server, or deny it these commands with an ACL rule.',
      );
    },
  },
  {
    kind: 'script-churn',
    severity: 'warning',
    find: (interval) =>
      findingIf(
        interval.rate('evicted_scripts') >= EVICTION_RATE,
        `${integer(interval.rate('evicted_scripts'))} new scripts per second were compiled, and displaced cached ones.`,
        'Pass values in KEYS and ARGV, instead of writing them into the text of the script.',
      ),
  },
  {
    kind: 'memory-fragmented',
    severity: 'warning',
    find(interval) {
      const bytes = interval.min('allocator_frag_bytes');
      return findingIf(
        bytes >= FRAGMENTED.bytes && interval.min('allocator_frag_ratio') >= FRAGMENTED.ratio,
        `${megabytes(bytes)} are unused in partly filled pages (allocator_frag_bytes in INFO).`,
        'Set activedefrag yes. If it is already set, raise active-defrag-cycle-max.',
      );
    },
  },
];
