/**
 * The kinds of application that a seed imitates. Most defects need several features of one kind together, and often.
 * If each feature were drawn on its own, few seeds would have them all.
 */
import type { EventName } from '../events.ts';
import type { Feature } from '../plan.ts';

export interface Application {
  /** The features that it uses heavily. */
  readonly features: readonly Feature[];
  /** The events that are most likely to harm it. */
  readonly events: readonly EventName[];
  /** The types of its keys. By default they are drawn. */
  readonly types?: readonly string[];
}

const QUEUE: Application = {
  features: ['blocking', 'queue workers', 'departures'],
  events: ['power loss', 'CLIENT PAUSE'],
};

/** Queues occur several times, because they lose data in the most ways. */
export const APPLICATIONS: readonly Application[] = [
  QUEUE,
  QUEUE,
  { features: ['queue workers', 'large values'], events: ['refused buffers', 'refused buffers'] },
  {
    features: ['maxmemory', 'memory rules', 'large values', 'expiry', 'transactions', 'scripts'],
    events: ['refused memory'],
  },
  {
    features: ['transactions', 'scripts', 'WATCH', 'CLIENT ONCE', 'preemption'],
    events: ['full disk', 'failed syncs'],
  },
  { features: ['search', 'large values'], events: ['refused buffers'], types: ['hash', 'json'] },
  { features: ['pub/sub', 'keyspace events', 'tracking', 'many keys'], events: ['failover'] },
  { features: ['library', 'blocking'], events: [] },
  { features: ['durability rules', 'databases'], events: ['kill', 'power loss', 'restart'] },
  { features: ['tiny thresholds'], events: ['refused buffers', 'refused buffers', 'BGREWRITEAOF'], types: ['json'] },
  {
    features: ['compressed lists', 'tiny thresholds', 'large values', 'scripts', 'CLIENT SNAPSHOT'],
    events: ['CONFIG SET', 'CONFIG SET', 'BGREWRITEAOF', 'refused memory'],
    types: ['list'],
  },
  // These types have so many commands that the seeds which draw their types would leave most of them rare.
  { features: ['transactions', 'expiry'], events: ['BGREWRITEAOF', 'kill'], types: ['timeseries'] },
  { features: ['transactions'], events: ['BGREWRITEAOF', 'kill'], types: ['cf', 'cms', 'topk', 'tdigest', 'array'] },
];
