/** Reads every cumulative statistic of a server. */
import type { RespClient } from '../../support/resp-client.ts';

/** The numbers of INFO that may decrease. Every other number, including a new field, is treated as a counter. */
const GAUGES = [
  /^(used_memory(?!_peak$)|allocator_|rss_|mem_|container_|instantaneous_|current_|client_|latency_percentiles_)/,
  /^(db\d|distrib_|workers|available_|serving_workers|lru_clock|server_time_usec|machine_cpu_ms|number_of_)/,
  /^(connected|blocked|pubsub|fixed|worker\d+)_clients|^pubsub_|^loading|^lazyfree_pending|^snapshot_(memory|waiting)/,
  /^(rdb|aof)_(enabled|last|current|pending|changes_since|base_size|buffer|unsafe|fsync_lag)|_in_progress|_scheduled/,
  /_per_(call|hold)$|^shard\d+\.(keys|used_memory|owner|latch_utilization)$|current_ms|^disk_slow|^ready/,
];

/** Returns the counters of INFO, LATENCY HISTOGRAM and /metrics by name. */
export async function readCounters(client: RespClient, httpPort: number): Promise<Map<string, number>> {
  const counters = new Map<string, number>();
  for (const [, field, text] of String(await client.must('INFO', 'everything')).matchAll(/^([^:\s]+):(.+)$/gm)) {
    for (const part of text.split(',')) {
      const words = part.split('=');
      const value = Number(words.pop());
      const name = [field, ...words].join('.');
      if (!Number.isNaN(value) && !GAUGES.some((gauge) => gauge.test(name))) counters.set(name, value);
    }
  }
  const histograms = (await client.must('LATENCY', 'HISTOGRAM')) as unknown[];
  for (let i = 0; i < histograms.length; i += 2) {
    const [, , , steps] = histograms[i + 1] as number[][];
    for (let k = 0; k < steps.length; k += 2) counters.set(`histogram ${histograms[i]} ${steps[k]}`, steps[k + 1]);
  }
  const metrics = await (
    await fetch(`http://127.0.0.1:${httpPort}/metrics`, { headers: { connection: 'close' } })
  ).text();
  for (const [block] of metrics.matchAll(/^# TYPE \S+ (counter|histogram|summary)\n[^#]*/gm))
    for (const [, name, value] of block.matchAll(/^(\w\S*) (\S+)$/gm))
      if (!name.includes('quantile=')) counters.set(name, Number(value));
  return counters;
}
