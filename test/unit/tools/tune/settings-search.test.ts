/** Tests the search and its report on a simulated machine. */
import { expect, test } from 'vitest';
import type { Trial } from '../../../../src/tools/tune/comparison.ts';
import { runInterleaved } from '../../../../src/tools/tune/rounds.ts';
import { type SearchPlan, searchSettings } from '../../../../src/tools/tune/settings-search.ts';
import { baselineOf, defaultChoices, type TrialSettings } from '../../../../src/tools/tune/trial-settings.ts';
import {
  configLines,
  doubtsOf,
  durabilityNotes,
  trialCells,
  winnerText,
} from '../../../../src/tools/tune/tune-report.ts';
import { GOALS, verdictOf } from '../../../../src/tools/tune/verdict.ts';

const goal = GOALS.throughput;
const PLAN: SearchPlan = {
  choices: defaultChoices(8),
  fsync: ['everysec', 'always', 'off'],
  goal,
  budgetMs: 120_000,
  minTrialMs: 2000,
};
const BASELINE = baselineOf(PLAN.choices, 'everysec');

function trial(rates: readonly number[], settings = BASELINE, generatorBusy = 0.5): Trial {
  return {
    settings,
    runs: rates.map((rate) => ({
      commands: rate,
      perSecond: rate,
      p50Ms: 1,
      p99Ms: 2,
      cpuMicros: 1000 / rate,
      generatorBusy,
    })),
  };
}

async function search(
  rateOf: (settings: TrialSettings, step: string) => number,
  changes: Partial<SearchPlan> = {},
  loadingMs = 0,
) {
  let now = 0;
  const compare = async (step: string, candidates: readonly TrialSettings[], ms: number) => {
    now += Math.max(ms, loadingMs * candidates.length);
    return candidates.map((settings) => trial(Array(5).fill(rateOf(settings, step)), settings));
  };
  const found = await searchSettings({ ...PLAN, ...changes }, { nowMs: () => now, compare });
  return { ...found, tookMs: Math.round(now) };
}

test('finds the best value of each setting within the budget', async () => {
  const best = { ...BASELINE, workers: 4, shards: 32, 'connection-routing': 'even', 'cross-shard': 'ring' };
  const found = await search(
    (settings) => 2 ** Object.values(settings).filter((value, i) => value === Object.values(best)[i]).length,
  );
  expect(found).toMatchObject({ winner: best, change: 15, skipped: [], tookMs: 120_000 });
  expect(winnerText(found, goal)).toMatch(/workers 4 instead of 8.*throughput \+1500 %/);
  expect(configLines(found).filter((line) => !line.startsWith('#'))).toEqual([
    'workers 4',
    'connection-routing even',
    'cross-shard ring',
  ]);
  expect(doubtsOf(found, goal)).toEqual([expect.stringContaining('shared the cores')]);
});

test('a best candidate that does not beat the baseline in a second run is dropped', async () => {
  const found = await search(({ workers }, step) => (workers === 2 && step === 'Workers' ? 200 : 100));
  expect(found).toMatchObject({ winner: BASELINE, change: null });
});

test('weaker durability is shown with its risk, and never wins', async () => {
  const found = await search(({ fsync }) => ({ always: 50, everysec: 100, no: 200, off: 900 })[fsync]);
  expect(found.winner).toEqual(BASELINE);
  expect(durabilityNotes(found, goal)).toEqual([
    expect.stringMatching(/^appendfsync always is safer.*-50 %/),
    expect.stringMatching(/^appendonly no is LESS SAFE .*loses.*\+800 %/),
  ]);
});

test.each([
  [16_000, 0],
  [120_000, 15_000],
])('reports the steps that do not fit in %i ms', async (budgetMs, loadingMs) => {
  const found = await search(({ workers }) => (workers === 4 ? 200 : 100), { budgetMs }, loadingMs);
  expect(found.change).toBe(1);
  expect(found.tookMs).toBeLessThanOrEqual(budgetMs);
  expect(doubtsOf(found, goal).join()).toContain('Skipped for lack of time: Routing, Shards, Durability');
});

test.each([
  ['better', [110, 120, 110, 130, 101]],
  ['worse', [90, 80, 90, 99, 90]],
  ['unclear', [150, 150, 150, 150, 99]],
  ['unclear', [104, 104, 104, 104, 104]],
  ['better', [150, 150, 150, 150, 150, 150, 150, 99]],
])('the verdict against a baseline rate of 100 is "%s" for the rates %j', (verdict, rates) => {
  for (const one of [goal, GOALS.cpu]) expect(verdictOf(trial(rates), trial(rates.map(() => 100)), one)).toBe(verdict);
});

test('noise and a saturated generator are reported', async () => {
  const trials = [trial([100, 70, 130]), trial([90, 120, 150], BASELINE, 0.97)];
  expect(trialCells(trials, goal)[2].slice(5)).toEqual(['120*', '1.00', '2.00', '8.33', '25 %', '(+20 %)']);
  const calm = await search(() => 100);
  expect(doubtsOf(calm, goal)).toEqual([]);
  expect(doubtsOf({ ...calm, trials }, goal).join()).toMatch(/varied by 28 %.*saturated/);
  const short = { ...trials[0], runs: [{ ...trials[0].runs[0], commands: 10 }] };
  expect(doubtsOf({ ...calm, trials: [short] }, goal)).toEqual([expect.stringContaining('too short')]);
});

test('each round starts with a different candidate', async () => {
  let turn = 0;
  expect(await runInterleaved(['a', 'b'], 3, async () => turn++)).toEqual([
    [0, 3, 4],
    [1, 2, 5],
  ]);
});
