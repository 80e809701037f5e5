/** Checks the dashboard with axe-core for contrast, labels, roles and names. */
import { createRequire } from 'node:module';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';

/** Each view is listed with a text that shows it has finished loading. */
const VIEWS: readonly [address: string, sign: string][] = [
  ['overview', 'Busiest commands'],
  ['topology', 'this server'],
  ['clients', 'Disconnect'],
  ['hot-spots', 'Slow commands'],
  ['keys', 'Choose a key to see its value.'],
  ['keys?key=text', 'Format JSON'],
  ['keys?key=hash', '1 field'],
  ['keys?key=series', 'Retention'],
  ['keys?key=stream', 'Show all'],
  ['search?key=index', 'Try a query'],
  ['console', 'Run'],
];

interface Violation {
  readonly id: string;
  readonly nodes: readonly { html: string; failureSummary: string }[];
}

describeWith([CHROMIUM], 'the dashboard is accessible', () => {
  const tests = new DashboardTests();
  let address: string;

  beforeAll(async () => {
    const started = await tests.startServer({ options: { appendonly: 'yes', 'slowlog-log-slower-than': 0 } });
    address = started.address;
    const client = await started.server.connect();
    await client.must('SET', 'text', '{"a":1}', 'EX', 1000);
    await client.must('HSET', 'hash', 'field', 'value');
    await client.must('FT.CREATE', 'index', 'SCHEMA', 'field', 'TEXT');
    await client.must('RPUSH', 'list', 'a');
    await client.must('SADD', 'set', 'a');
    await client.must('ZADD', 'zset', 1, 'a');
    await client.must('XADD', 'stream', '*', 'a', 'b'.repeat(2000));
    await client.must('TS.ADD', 'series', '*', 1);
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  test.each([
    ['light', 1280],
    ['dark', 1280],
    ['light', 390],
  ] as const)('%s, %i pixels wide', async (colorScheme, width) => {
    // Bypasses the page's Content Security Policy, which would block the injected axe-core script.
    const options = { colorScheme, viewport: { width, height: 800 }, bypassCSP: true };
    const page = await tests.open(address, options);
    await page.addScriptTag({ path: createRequire(import.meta.url).resolve('axe-core/axe.min.js') });
    for (const [view, sign] of VIEWS) {
      await page.goto(`${address}#/${view}`);
      await page.getByText(sign).first().waitFor({ state: 'attached' });
      const { violations } = await page.evaluate<{ violations: Violation[] }>('axe.run()');
      const found = violations.flatMap(({ id, nodes }) =>
        nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`),
      );
      expect(found, view).toEqual([]);
    }
  });
});
