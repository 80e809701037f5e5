/** The sample of random keys, drawn from a simulated server. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { RandomKeys, SAMPLE_LIMITS } from '../../../src/diagnosis/key-sample/random-keys.ts';
import type { Reply } from '../../../src/resp/reply-decoder.ts';

test('keeps the proportions of the databases when the limit on bytes ends it within a pipeline', async () => {
  // Stop the clock, so that a busy machine does not reach the limit on time first.
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const sampled = 96;
  const value = 'x'.repeat(SAMPLE_LIMITS.bytes / sampled);
  const texts: Record<string, string> = { TYPE: 'string', MEMORY: String(value.length), GETRANGE: value };
  let names = 0;
  const replyTo = ([name]: readonly string[]): Reply => ({
    kind: 'string',
    text: texts[name] ?? String(names++),
    items: [],
  });
  const info = new Map([
    ['db0', 'keys=1000,expires=0'],
    ['db3', 'keys=1000,expires=0'],
  ]);
  const keys = await Array.fromAsync(new RandomKeys(async (commands) => commands.map(replyTo), info, Infinity).draw());
  const counts = [0, 3].map((index) => keys.filter(({ db }) => db === index).length);
  expect(counts).toEqual([sampled / 2, sampled / 2]);
});
