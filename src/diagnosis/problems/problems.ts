/** Finds what harms clients or endangers data. docs/guide/diagnosis.md lists the rules and their thresholds. */
import type { Evidence } from '../evidence.ts';
import type { Interval } from '../interval.ts';
import { CONNECTION_RULES, FREE_CONNECTIONS } from './connection-rules.ts';
import { ERROR_RULES } from './error-rules.ts';
import { LATENCY_RULES } from './latency-rules.ts';
import { MEMORY_RULES } from './memory-rules.ts';
import { KILL_SCRIPT, READINESS_RULES } from './readiness-rules.ts';
import { REDUNDANCY_RULES } from './redundancy-rules.ts';
import type { Finding, Rule } from './rule.ts';

export type Problem = Pick<Rule, 'kind' | 'severity'> & Finding;

export const RULES: readonly Rule[] = [
  ...READINESS_RULES,
  ...MEMORY_RULES,
  ...CONNECTION_RULES,
  ...ERROR_RULES,
  ...LATENCY_RULES,
  ...REDUNDANCY_RULES,
];

/** What RULES cover and what they cannot see. It is shown when they find nothing. */
export const SCOPE: readonly string[] = [
  `${RULES.length} rules checked this server's readiness, memory, connections, errors, latency, persistence and replication.`,
  'They do not see earlier events, the network, the clients, or whether the data is what the application expects.',
];

/** Returns the name of the alert, and of the runbook, for a kind of problem. */
export const alertOf = (kind: string) => `Skein${kind.replace(/(?:^|-)(.)/g, (_, letter) => letter.toUpperCase())}`;

/** Returns the findings of all rules, the critical ones first. */
export function problemsOf(interval: Interval, evidence: Evidence): Problem[] {
  return RULES.flatMap(({ kind, severity, find }) =>
    find(interval, evidence).map((finding) => ({ kind, severity, ...finding })),
  ).sort((a, b) => +(b.severity === 'critical') - +(a.severity === 'critical'));
}

/** Returns the problem that an error reply to the sampling tool reveals, or null. */
export function problemOfRefusal(error: string): Problem | null {
  const found = { severity: 'critical', evidence: `The server refused this tool: ${error}` } as const;
  if (error.startsWith('BUSY ')) return { kind: 'busy-script', ...found, nextStep: KILL_SCRIPT };
  if (!error.startsWith('ERR max number of clients')) return null;
  return { kind: 'connections-refused', ...found, nextStep: FREE_CONNECTIONS };
}
