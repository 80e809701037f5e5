/** Answers two questions separately: is anything going wrong, and what limits throughput? */
import { evidenceBetween } from './evidence.ts';
import { evidenceLines, integer } from './evidence-text.ts';
import { Interval, type ServerSample } from './interval.ts';
import { HEADLINES, type Limit, limitOf } from './limit.ts';
import { type Problem, problemOfRefusal, problemsOf, RULES } from './problems/problems.ts';

/** `skein tune --live --json` prints this object, so docs/guide/diagnosis.md describes its fields. */
export interface Diagnosis {
  /** The highest severity among the problems. */
  readonly status: 'no-known-problem' | Problem['severity'];
  /** Critical problems first. */
  readonly problems: readonly Problem[];
  /** The kinds of problem that were looked for. */
  readonly checked: readonly string[];
  /** Null if the server could not be sampled. */
  readonly limit: (Limit & { readonly headline: string }) | null;
  /** One line of measurements per resource. */
  readonly evidence: readonly string[];
}

/** The usual next step for these limits is more load or more hardware, which could hide a problem or make it worse. */
const GENERAL_LIMITS: readonly Limit['kind'][] = ['none', 'idle', 'clients', 'cores'];
/** The sampling tool makes about a dozen round trips, which take less than this even between continents. */
const LONG_WAIT_MS = 3000;

/** Returns the sentence that introduces the problems. */
export function statusHeadline({ problems: { length } }: Diagnosis): string {
  if (length === 0) return 'The server has no known problem.';
  return length === 1 ? 'The server has a problem.' : `The server has ${length} problems.`;
}

/**
 * Diagnoses the interval between two samples. Returns null if the samples are not comparable. A caller that generates
 * the load passes `generatorBusy`, the share of the time in which its busiest thread was not waiting for the server.
 */
export function diagnose(before: ServerSample, after: ServerSample, generatorBusy = 0): Diagnosis | null {
  const evidence = evidenceBetween(before, after);
  if (evidence === null) return null;
  const problems = problemsOf(new Interval(before, after), evidence);
  const limit = limitOf(evidence, generatorBusy);
  const isPremature = problems.length > 0 && generatorBusy === 0 && GENERAL_LIMITS.includes(limit.kind);
  const nextStep = isPremature ? 'Resolve the problems first, then measure again.' : limit.nextStep;
  return {
    status: problems[0]?.severity ?? 'no-known-problem',
    problems,
    checked: RULES.map(({ kind }) => kind),
    limit: { ...limit, nextStep, headline: HEADLINES[limit.kind] },
    evidence: evidenceLines(evidence),
  };
}

/** Diagnoses a server that answered the sampling tool with this error. Returns null if the error shows no problem. */
export function diagnoseRefusal(error: string): Diagnosis | null {
  const problem = problemOfRefusal(error);
  return (
    problem && { status: problem.severity, problems: [problem], checked: [problem.kind], limit: null, evidence: [] }
  );
}

/**
 * Adds a problem if the sampling tool has itself waited long for its replies. CLIENT PAUSE ALL, and a stall that ends
 * before the first sample, leave no other trace.
 */
export function withOwnWait<T extends Diagnosis>(diagnosis: T, waitedMs: number): T {
  if (waitedMs < LONG_WAIT_MS) return diagnosis;
  const problems = diagnosis.problems.concat({
    kind: 'stalls',
    severity: 'warning',
    evidence: `This tool waited ${integer(waitedMs)} ms in total for its replies.`,
    nextStep: 'Look for CLIENT PAUSE ALL, a long command in SLOWLOG GET, or a slow network.',
  });
  return { ...diagnosis, problems, status: problems[0].severity };
}
