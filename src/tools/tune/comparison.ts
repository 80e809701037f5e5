/**
 * Compares settings: starts one server per candidate, keeps all of them running, and measures them in alternating
 * rounds.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { IMITATIONS } from './imitations.ts';
import type { LoadTarget } from './load-clients.ts';
import type { LoadGenerator, Run } from './load-generator.ts';
import { runInterleaved } from './rounds.ts';
import { ask, askInfo, withLink, withTimeout } from './server-questions.ts';
import type { TrialServers } from './trial-servers.ts';
import type { TrialSettings } from './trial-settings.ts';
import type { Workload } from './workload.ts';
import { createKeys } from './workload-data.ts';

export interface Trial {
  readonly settings: TrialSettings;
  /** The measurements, one for each round. */
  readonly runs: readonly Run[];
}

export interface TestBed {
  readonly servers: TrialServers;
  readonly generator: LoadGenerator;
  readonly workload: Workload;
  readonly rounds: number;
  readonly progress?: (text: string) => void;
}

/** The number of warm-up rounds. They are not counted, because the server's code is still being JIT-compiled. */
const WARM_ROUNDS = 2;
const MIN_RUN_MS = 200;
const USUAL_START_MS = 500;

/** Returns the minimum time that one candidate takes. */
export function minTrialMs(rounds: number): number {
  return USUAL_START_MS + (WARM_ROUNDS + rounds) * MIN_RUN_MS;
}

/** Waits until no AOF rewrite is running, because it would take CPU and disk time from the next measured server. */
function rewriteEnded(target: LoadTarget): Promise<void> {
  return withLink(target, async (link) => {
    while ((await askInfo(link, 'persistence')).get('aof_rewrite_in_progress') === '1') await pause(20);
  });
}

/** Replaces the data of a server by the keys of the workload. */
export async function renewData(target: LoadTarget, workload: Workload): Promise<void> {
  await withLink(target, (link) => ask(link, 'FLUSHALL'));
  await createKeys(target, workload);
  await withTimeout(rewriteEnded(target));
}

async function runRounds(bed: TestBed, targets: readonly LoadTarget[], endsAt: number): Promise<Run[][]> {
  const { generator, workload, rounds, progress } = bed;
  const drifts = Object.keys(workload.mix).some((name) => IMITATIONS.get(name)!.drifts);
  const total = (WARM_ROUNDS + rounds) * targets.length;
  let [done, overheadMs, ms] = [0, 0, 0];
  const runs = await runInterleaved(targets, WARM_ROUNDS + rounds, async (target, round) => {
    progress?.(round < WARM_ROUNDS ? 'warming up' : `round ${round - WARM_ROUNDS + 1} of ${rounds}`);
    const began = performance.now();
    // Compute the run duration once per round, so that all runs of a round are equally long.
    if (done % targets.length === 0)
      ms = Math.max(MIN_RUN_MS, (endsAt - began) / (total - done) - overheadMs / Math.max(1, done));
    if (drifts && round > 0) await renewData(target, workload);
    const run = await generator.measure(target, workload, ms);
    await withTimeout(rewriteEnded(target));
    overheadMs += performance.now() - began - ms;
    done++;
    return run;
  });
  return runs.map((own) => own.slice(WARM_ROUNDS));
}

/** Measures all candidates. It takes about `ms`, or longer if the runs would be too short. */
export async function compareSettings(
  bed: TestBed,
  candidates: readonly TrialSettings[],
  ms: number,
): Promise<Trial[]> {
  const endsAt = performance.now() + ms;
  try {
    const targets: LoadTarget[] = [];
    for (const settings of candidates) {
      bed.progress?.(`starting server ${targets.length + 1} of ${candidates.length}`);
      targets.push(await bed.servers.start(settings));
      await renewData(targets.at(-1)!, bed.workload);
    }
    const runs = await runRounds(bed, targets, endsAt);
    return candidates.map((settings, i) => ({ settings, runs: runs[i] }));
  } finally {
    await bed.servers.stopAll();
  }
}
