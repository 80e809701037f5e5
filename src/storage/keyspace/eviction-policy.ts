/** Parses the names of eviction policies, as used in `maxmemory-policy` and in the rules of `memory-rule`. */
import { USAGE } from './key-usage.ts';

/** How a policy chooses a key. */
export const CHOICE = { none: 0, usage: 1, random: 2, expiry: 3 } as const;

export interface EvictionPolicy {
  /** One of CHOICE. */
  readonly choice: number;
  /** True if the policy evicts only keys with an expiry time. */
  readonly onlyVolatile: boolean;
  /** How the use of keys must be recorded for CHOICE.usage: one of USAGE. */
  readonly usage: number;
}

const USAGES: Readonly<Record<string, number>> = { lru: USAGE.recency, lrm: USAGE.modification, lfu: USAGE.frequency };

/** Parses a policy name such as `volatile-lru`. An unknown name yields a policy that evicts nothing. */
export function evictionPolicy(name: string): EvictionPolicy {
  const [which, how = ''] = name.split('-');
  const onlyVolatile = which === 'volatile';
  if (how in USAGES) return { choice: CHOICE.usage, onlyVolatile, usage: USAGES[how] };
  const choice = how === 'ttl' ? CHOICE.expiry : how === 'random' ? CHOICE.random : CHOICE.none;
  return { choice, onlyVolatile, usage: USAGE.recency };
}
