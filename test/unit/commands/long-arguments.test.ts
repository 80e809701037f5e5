/** Checks that long, almost valid arguments are parsed in linear time. */
import { expect, test } from 'vitest';
import { parseLooseInteger, parseMemory, splitWords } from '../../../src/config/settings-words.ts';
import { parseManifest } from '../../../src/storage/files/aof-manifest.ts';
import { commandLines, SEED } from '../../e2e/differential/command-lines.ts';
import { InProcess } from './in-process.ts';

const LENGTH = 50_000;
const DIGITS = '1'.repeat(LENGTH);
/** Linear parsing takes less than a hundredth of this CPU time, so only quadratic parsing reaches it. */
const MAX_MS = 2000;

const VALUES = [`${DIGITS}x`, `0.${DIGITS}x`, DIGITS, '\\"'.repeat(LENGTH / 2)];

/**
 * Returns the user CPU time in ms that this thread spends in `run`. This excludes other processes and V8's compiler and
 * garbage collector threads.
 */
function millisOf(run: () => unknown): number {
  const begun = process.threadCpuUsage();
  run();
  return process.threadCpuUsage(begun).user / 1000;
}

test('long arguments of every command are parsed quickly', () => {
  const server = new InProcess();
  const slow: string[] = [];
  let lines = 0;
  for (const line of commandLines(['integer', 'unix-time', 'double', 'string', 'pattern'], ['<long>'])) {
    if (lines++ % 20 === 0) for (const words of [['FLUSHALL'], ...SEED]) server.run(...words);
    for (const value of VALUES) {
      const words = line.map((word) => (word === '<long>' ? value : word));
      const ms = millisOf(() => server.run(...words));
      if (ms > MAX_MS) slow.push(`${line.join(' ')}: ${Math.round(ms)} ms`);
      if (slow.length === 5) break;
    }
    if (slow.length === 5) break;
  }
  expect(slow).toEqual([]);
  expect(lines).toBeGreaterThan(400);
});

test('long settings, configuration lines and manifest lines are parsed quickly', () => {
  const server = new InProcess();
  const lines = [
    DIGITS,
    `${DIGITS}x`,
    '"'.repeat(LENGTH),
    "'\\".repeat(LENGTH),
    '\0 '.repeat(LENGTH),
    '\v'.repeat(LENGTH),
  ];
  for (const line of lines) {
    const setting = ['latency-tracking-info-percentiles', 'hz', 'save', 'maxmemory', 'oom-score-adj-values'];
    for (const name of setting) expect(millisOf(() => server.run('CONFIG', 'SET', name, line))).toBeLessThan(MAX_MS);
    for (const read of [splitWords, parseMemory, parseLooseInteger, (text: string) => parseLooseInteger(text, 8)])
      expect(millisOf(() => read(line))).toBeLessThan(MAX_MS);
    const manifest = Buffer.from(`file "${line}" seq 1 type i\n`);
    expect(millisOf(() => expect(() => parseManifest(manifest)).toThrow())).toBeLessThan(MAX_MS);
  }
});
