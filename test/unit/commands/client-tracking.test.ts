/** Tests the overlap check of CLIENT TRACKING prefixes, and its cost with many prefixes. */
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { InProcess } from './in-process.ts';

const track = (server: InProcess, prefixes: readonly string[]): string =>
  server.run('CLIENT', 'TRACKING', 'ON', 'BCAST', ...prefixes.flatMap((prefix) => ['PREFIX', prefix]));

/** Searches in the same order as Redis: each new prefix against the existing ones, then against the later new ones. */
function firstOverlap(known: readonly string[], added: readonly string[]): string {
  const overlaps = (a: string, b: string) => a.startsWith(b) || b.startsWith(a);
  for (const [i, one] of added.entries()) {
    for (const other of known)
      if (other !== one && overlaps(other, one)) return `Prefix '${one}' overlaps with an existing prefix '${other}'.`;
    for (const other of added.slice(i + 1))
      if (overlaps(other, one)) return `Prefix '${one}' overlaps with another provided prefix '${other}'.`;
  }
  return '';
}

test('the error of CLIENT TRACKING names the first two prefixes that overlap', async () => {
  const server = new InProcess();
  const prefixes = fc.uniqueArray(fc.string({ unit: fc.constantFrom('a', 'b', 'c'), minLength: 1, maxLength: 4 }), {
    maxLength: 6,
    selector: (text) => text,
  });
  await fc.assert(
    fc.property(prefixes, fc.array(fc.constantFrom('a', 'ab', 'abc', 'b', 'ba', 'cab', 'cb', 'cc')), (known, added) => {
      server.run('CLIENT', 'TRACKING', 'OFF');
      const isKnown = known.length > 0 && track(server, known) === '+OK\r\n';
      const errorText = firstOverlap(isKnown ? known : [], added);
      expect(track(server, added).slice(0, 5 + errorText.length)).toBe(
        errorText === '' ? '+OK\r\n' : `-ERR ${errorText}`,
      );
    }),
    { numRuns: 200 },
  );
});

test('the number of comparisons is linear in the number of prefixes, also where two of them overlap', () => {
  const server = new InProcess();
  const count = 500;
  const prefixes = (from: number) => Array.from({ length: count }, (_, i) => `${from + i}:`);
  const startsWith = vi.spyOn(String.prototype, 'startsWith');
  onTestFinished(() => startsWith.mockRestore());
  const replies = [prefixes(0), prefixes(count), [...prefixes(2 * count), '999:x']].map((added) =>
    track(server, added),
  );
  const comparisons = startsWith.mock.calls.length;
  expect(replies).toEqual([
    '+OK\r\n',
    '+OK\r\n',
    expect.stringContaining("Prefix '999:x' overlaps with an existing prefix '999:'"),
  ]);
  expect(comparisons).toBeGreaterThan(count);
  expect(comparisons).toBeLessThan(20 * count);
});
