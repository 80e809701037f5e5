/**
 * Helpers that check a server's health as an operator sees it: /readyz, the dashboard, and the alert rules evaluated on
 * real metrics.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import { run } from '../../support/run-program.ts';
import { PROJECT_DIRECTORY, referenceProgram } from '../../support/server-command.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';

export const PROMTOOL = referenceProgram('deploy-tools', 'promtool') ?? 'promtool';
/** The simulated duration of each scrape. It exceeds the `for` duration of every alert rule. */
const MINUTES = 20;
const POLL_MS = 50;

/** Maps each series (metric name and labels) to its value. */
export type Scrape = ReadonlyMap<string, string>;

/** Waits until a scrape of the server at `address` satisfies `condition`, and returns it. */
export async function scrapeWhen(address: string, what: string, condition: (scrape: Scrape) => boolean) {
  let scrape: Scrape = new Map();
  const look = async () => {
    const lines = (await ask(address, '/metrics')).matchAll(/^([a-z].*) (\S+)$/gm);
    scrape = new Map(Array.from(lines, ([, series, value]) => [series, value]));
    return condition(scrape);
  };
  await waitUntil(`metrics with ${what}`, look, TIMEOUT_MS, POLL_MS);
  return scrape;
}

/**
 * Returns the HTTP status, a newline and the body. If the request fails, as during a restart, returns the error
 * message.
 */
function ask(address: string, path: string): Promise<string> {
  return fetch(new URL(path, address))
    .then(async (answer) => `${answer.status}\n${await answer.text()}`)
    .catch(String);
}

/**
 * Waits until /readyz, the dashboard banner and the metrics all report `reason`, or all report readiness if `reason` is
 * null. Returns the matching scrape.
 */
export async function untilHealth(page: Page, reason: string | null): Promise<Scrape> {
  const wanted = reason === null ? /^200\n/ : new RegExp(`^503\n(.*\n)*${reason}: `);
  await expect.poll(() => ask(page.url(), '/readyz'), { timeout: TIMEOUT_MS, interval: POLL_MS }).toMatch(wanted);
  const banners = page.locator('.banner .not-ready');
  if (reason === null) await banners.first().waitFor({ state: 'detached' });
  else await banners.filter({ hasText: reason }).first().waitFor();
  await page.locator(reason === null ? '.state:not(.gone) i' : '.state.gone i').waitFor();
  return scrapeWhen(page.url(), String(reason), (scrape) =>
    reason === null
      ? scrape.get('skein_ready') === '1' && reasonsIn(scrape).length === 0
      : scrape.get('skein_ready') === '0' && reasonsIn(scrape).includes(reason),
  );
}

export function reasonsIn(scrape: Scrape): string[] {
  return [...scrape].flatMap(([series, value]) => {
    const reason = /^skein_not_ready\{reason="(.*)"\}$/.exec(series)?.[1];
    return reason !== undefined && value === '1' ? [reason] : [];
  });
}

/** Replays three consecutive scrapes through `promtool test rules`. `alert` must fire during the second scrape only. */
export async function expectAlert(alert: string, ...scrapes: [before: Scrape, broken: Scrape, after: Scrape]) {
  const held = (value?: string) => (value === undefined ? `stale _x${MINUTES - 1}` : `${value}x${MINUTES - 1}`);
  const series = [...new Set(scrapes.flatMap((scrape) => [...scrape.keys()]))];
  const test = {
    interval: '1m',
    input_series: series.map((name) => ({ series: name, values: scrapes.map((one) => held(one.get(name))).join(' ') })),
    promql_expr_test: scrapes.map((_, phase) => ({
      expr: `group(ALERTS{alertname="${alert}",alertstate="firing"})`,
      eval_time: `${(phase + 1) * MINUTES - 1}m`,
      exp_samples: phase === 1 ? [{ labels: '{}', value: 1 }] : [],
    })),
  };
  const home = mkdtempSync(join(tmpdir(), 'skein-alerts-'));
  try {
    const rules = join(PROJECT_DIRECTORY, 'deploy/prometheus/alerts.yaml');
    writeFileSync(join(home, 'test.json'), JSON.stringify({ rule_files: [rules], tests: [test] }));
    const { code, stdout, stderr } = await run(PROMTOOL, ['test', 'rules', join(home, 'test.json')]);
    expect(code, stdout + stderr).toBe(0);
  } finally {
    rmSync(home, { recursive: true });
  }
}
