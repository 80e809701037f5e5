/**
 * The kinds of application that a seed imitates. Most defects need several features of one kind together, and often.
 * If each feature were drawn on its own, few seeds would have them all.
 */
import type { Feature } from '../plan.ts';

const QUEUE: readonly Feature[] = ['blocking', 'departures'];

/** The features that each application uses heavily. Queues occur twice, because they lose data in the most ways. */
export const APPLICATIONS: readonly (readonly Feature[])[] = [
  QUEUE,
  QUEUE,
  ['maxmemory', 'memory rules', 'large values', 'expiry', 'transactions', 'scripts'],
  ['transactions', 'scripts', 'WATCH', 'CLIENT ONCE'],
  ['search', 'large values'],
  ['pub/sub', 'keyspace events', 'tracking', 'many keys'],
  ['library', 'blocking'],
  [],
];
