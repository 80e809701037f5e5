/** The form of a rule that detects a problem, and helpers that rules share. */
import type { Evidence } from '../evidence.ts';
import { integer } from '../evidence-text.ts';
import type { Interval } from '../interval.ts';

export interface Finding {
  /** What was measured, in whole sentences. */
  readonly evidence: string;
  readonly nextStep: string;
}

export interface Rule {
  /** `memory-high` corresponds to the alert SkeinMemoryHigh, which has the same severity. Scripts depend on it. */
  readonly kind: string;
  readonly severity: 'warning' | 'critical';
  find(interval: Interval, evidence: Evidence): Finding[];
}

/** A resource is nearly exhausted above this share of its limit. */
export const NEAR_LIMIT = 0.9;

/** Shares of the time refer to at least this many seconds, so that one event cannot dominate a short interval. */
export const MIN_SECONDS = 5;

/** Returns the commands per second, including those that a Raft follower forwards. */
export const commandRate = (interval: Interval) =>
  interval.rate('total_commands_processed') + interval.rate('raft_relayed_commands');

/** Returns one finding if `holds` is true, otherwise none. */
export const findingIf = (holds: boolean, evidence: string, nextStep: string): Finding[] =>
  holds ? [{ evidence, nextStep }] : [];

/** Returns a finding if an INFO counter has grown by at least `min`. `what` names the counted events. */
export function increaseOf(interval: Interval, field: string, what: string, nextStep: string, min = 1): Finding[] {
  const count = interval.delta(field);
  return findingIf(count >= min, `${what}: ${integer(count)} (${field} in INFO).`, nextStep);
}

/** Formats a number of bytes in units of 2^20. */
export const megabytes = (bytes: number) => `${integer(bytes / 2 ** 20)} MB`;
