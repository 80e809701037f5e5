/**
 * A greedy search: each step varies one group of settings, starting from the best settings so far. Trying all
 * combinations would leave too little time for each.
 */
import type { Trial } from './comparison.ts';
import {
  baselineOf,
  type Choices,
  type Durability,
  type TrialSettings,
  TUNED,
  type TunedName,
} from './trial-settings.ts';
import { changeOf, type Goal, winnerOf } from './verdict.ts';

export interface SearchPlan {
  readonly choices: Choices;
  /**
   * The fsync policies to measure. The first is the operator's own policy; the others are measured only for
   * information.
   */
  readonly fsync: readonly Durability[];
  readonly goal: Goal;
  readonly budgetMs: number;
  readonly minTrialMs: number;
}

export interface SearchTools {
  nowMs(): number;
  compare(title: string, candidates: readonly TrialSettings[], ms: number): Promise<Trial[]>;
}

export interface Findings {
  readonly baseline: TrialSettings;
  winner: TrialSettings;
  /** The winner's change against the baseline in the final check, or null if the baseline wins. */
  change: number | null;
  readonly trials: Trial[];
  /** The winner with each fsync policy. */
  policies: Trial[];
  /** The titles of the steps that were skipped for lack of time. */
  readonly skipped: string[];
}

const STEPS: readonly { readonly title: string; readonly varies: readonly TunedName[] }[] = [
  { title: 'Workers', varies: ['workers'] },
  { title: 'Routing', varies: ['connection-routing', 'cross-shard'] },
  { title: 'Shards', varies: ['shards'] },
];
const FINAL_TRIALS = 2;

/** Returns `best` with all combinations of the choices for `names`. `best` itself comes first. */
function variations(best: TrialSettings, names: readonly TunedName[], choices: Choices): TrialSettings[] {
  let all = [best];
  for (const name of names) {
    // With a single worker, routing settings have no effect, because it owns all connections and all shards.
    if (best.workers === 1 && (name === 'connection-routing' || name === 'cross-shard')) continue;
    all = [...new Set([best[name], ...choices[name]])].flatMap((value) =>
      all.map((one) => ({ ...one, [name]: value })),
    );
  }
  return all;
}

/** Returns the maximum number of servers that are up at the same time. */
export function maxServers({ choices, fsync }: Pick<SearchPlan, 'choices' | 'fsync'>): number {
  return Math.max(fsync.length, ...STEPS.map(({ varies }) => varies.reduce((n, name) => n * choices[name].length, 1)));
}

/** Returns the best settings and all trials. Steps that no longer fit into `plan.budgetMs` are listed in `skipped`. */
export async function searchSettings(plan: SearchPlan, tools: SearchTools): Promise<Findings> {
  const { choices, fsync, goal } = plan;
  const endsAt = tools.nowMs() + plan.budgetMs;
  const baseline = baselineOf(choices, fsync[0]);
  const found: Findings = { baseline, winner: baseline, change: null, trials: [], policies: [], skipped: [] };
  const policyTrials = fsync.length > 1 ? fsync.length : 0;
  let minMs = plan.minTrialMs;
  const fits = (trials: number) => found.trials.length === 0 || trials * minMs <= endsAt - tools.nowMs();
  /** Compares the candidates. `later` is the number of later trials that share the remaining time with these. */
  const compare = async (title: string, candidates: readonly TrialSettings[], later: number) => {
    const began = tools.nowMs();
    const eachMs = Math.max(minMs, (endsAt - began) / (candidates.length + later));
    const trials = await tools.compare(title, candidates, eachMs * candidates.length);
    const tookMs = (tools.nowMs() - began) / candidates.length;
    // If a trial overran because the data is slow to load, assume that later trials will take as long.
    if (tookMs > 1.2 * eachMs) minMs = tookMs;
    found.trials.push(...trials);
    return trials;
  };

  for (const [i, { title }] of STEPS.entries()) {
    const [candidates, ...rest] = STEPS.slice(i).map(({ varies }) => variations(found.winner, varies, choices));
    if (candidates.length === 1) continue;
    const later = rest.filter((step) => step.length > 1).flat().length + FINAL_TRIALS + policyTrials;
    if (fits(candidates.length + FINAL_TRIALS))
      found.winner = winnerOf(await compare(title, candidates, later), goal).settings;
    else found.skipped.push(title);
  }
  // With many candidates, one may win by chance, so the winner must beat the baseline again in a new process.
  if (TUNED.some((name) => found.winner[name] !== baseline[name])) {
    const [base, best] = await compare('Final check', [baseline, found.winner], policyTrials);
    if (winnerOf([base, best], goal) === best) found.change = changeOf(best, base, goal);
    else found.winner = baseline;
  }
  if (policyTrials > 0 || found.trials.length === 0) {
    const candidates = fsync.map((policy) => ({ ...found.winner, fsync: policy }));
    if (fits(candidates.length)) found.policies = await compare('Durability', candidates, 0);
    else found.skipped.push('Durability');
  }
  return found;
}
