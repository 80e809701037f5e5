/**
 * Counts the load caused by the dashboard's own requests, so that its charts can exclude that load. INFO and the
 * metrics still include these requests, because any client can claim to be the dashboard.
 *
 * The worker reads its own statistics before and after each dashboard request, so other commands have no overhead. A
 * dashboard command that has to wait runs after the second reading, and therefore counts as ordinary load.
 *
 *   Int32 lock │ Float64: COUNTS │ the buckets of one latency histogram │ calls and errors of each command
 */
import { lockWord, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';
import type { ServerContext } from '../../engine/api/session/session.ts';
import { COMMAND_CAPACITY } from '../../engine/stats/command-stats.ts';
import { BUCKETS } from '../../engine/stats/latency-histograms.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { CommandWords } from './command-frames.ts';
import type { Totals } from './dashboard/load-sample.ts';

const COUNTS = { commands: 0, hits: 1, misses: 2, received: 3, sent: 4, errors: 5, clients: 6 } as const;
const LATENCY_AT = 8;
const COMMANDS_AT = LATENCY_AT + BUCKETS;
const WORDS = COMMANDS_AT + 2 * COMMAND_CAPACITY;
const LOCK = 0;

/** One worker's accessor for the counters that all workers share in `memory`. Updates take the lock; reads do not. */
export class DashboardLoad {
  private readonly server: ServerContext;
  private readonly lock: Int32Array;
  private readonly words: Float64Array;

  constructor(memory: SharedArrayBuffer, server: ServerContext) {
    this.server = server;
    this.lock = new Int32Array(memory, 0, 1);
    this.words = new Float64Array(memory, 8, WORDS);
  }

  /** Calls `run`, which runs `commands` on this thread, and counts what they add to the statistics. */
  measure(commands: readonly CommandWords[], run: () => void): void {
    const names = new Set(commands.map(([name]) => String(name).toLowerCase()));
    const ids = this.server.commands.byId
      .filter(({ fullName }) => names.has(fullName.split('|')[0]))
      .map(({ id }) => id);
    const before = this.threadCounts(ids);
    run();
    const after = this.threadCounts(ids);
    lockWord(this.lock, LOCK);
    for (let i = 0; i < WORDS; i++) this.words[i] += Math.max(0, after[i] - before[i]);
    unlockWord(this.lock, LOCK);
  }

  /** Adds `amount` to the dashboard's reply bytes or connection count. A closed connection is a negative amount. */
  add(name: 'sent' | 'clients', amount: number): void {
    lockWord(this.lock, LOCK);
    this.words[COUNTS[name]] += amount;
    unlockWord(this.lock, LOCK);
  }

  /** Returns the server's totals minus the load caused by the dashboard. */
  totals(): Totals {
    const { server, words } = this;
    const { counters, commandStats } = server;
    const called = server.commands.byId.filter(({ id }) => commandStats.stats(id).calls > 0).map(({ id }) => id);
    return {
      timeMs: server.nowMs(),
      commands: counters.sum('commandsProcessed') - words[COUNTS.commands],
      hits: counters.sum('keyspaceHits') - words[COUNTS.hits],
      misses: counters.sum('keyspaceMisses') - words[COUNTS.misses],
      received: counters.sum('netInputBytes') - words[COUNTS.received],
      sent: counters.sum('netOutputBytes') - words[COUNTS.sent],
      errors: server.errorStats.total() - words[COUNTS.errors],
      evicted: counters.sum('evictedKeys'),
      expired: counters.sum('expiredKeys'),
      memory: server.usedBytes(),
      resident: server.machine.residentBytes(),
      clients: Math.max(0, server.clients.count() - server.replication.replicas.all().length - words[COUNTS.clients]),
      latency: server.latencyHistograms.distribution(called, words.subarray(LATENCY_AT, COMMANDS_AT)),
    };
  }

  /** Returns the dashboard's call and error counts, keyed by the command's name in INFO commandstats. */
  commands(): Record<string, [calls: number, errors: number]> {
    const counts: Record<string, [number, number]> = {};
    for (const { id, shownName } of this.server.commands.byId) {
      const [calls, errors] = this.words.subarray(COMMANDS_AT + 2 * id);
      if (calls + errors > 0) counts[shownName] = [calls, errors];
    }
    return counts;
  }

  /** Returns this thread's counters for the commands `ids`, in the same layout as the shared counters. */
  private threadCounts(ids: readonly number[]): Float64Array {
    const { ownCounters, commandStats, latencyHistograms } = this.server;
    const counts = new Float64Array(WORDS);
    counts[COUNTS.commands] = ownCounters[COUNTER.commandsProcessed];
    counts[COUNTS.hits] = ownCounters[COUNTER.keyspaceHits];
    counts[COUNTS.misses] = ownCounters[COUNTER.keyspaceMisses];
    counts[COUNTS.received] = ownCounters[COUNTER.netInputBytes];
    for (const id of ids) {
      const { calls, errors } = commandStats.ownCounts(id);
      counts.set([calls, errors], COMMANDS_AT + 2 * id);
      counts[COUNTS.errors] += errors;
      const buckets = latencyHistograms.ownBuckets(id);
      for (let bucket = 0; bucket < BUCKETS; bucket++) counts[LATENCY_AT + bucket] += buckets[bucket];
    }
    return counts;
  }
}
