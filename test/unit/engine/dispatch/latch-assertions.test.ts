/** Checks that the tests run with the latch assertions, and that each assertion finds its violation. */
import { expect, test, vi } from 'vitest';
import type { CommandLatches } from '../../../../src/engine/dispatch/command-latches.ts';
import { InProcess } from '../../commands/in-process.ts';

test.each<[string, (latching: CommandLatches) => unknown]>([
  ['runs without the latch', (latching) => vi.spyOn(latching, 'acquire').mockReturnValue(true)],
  ['under the shared latch', (latching) => vi.spyOn(latching, 'acquire').mockImplementation(latching.shareIfFree)],
  ['held after a command', (latching) => vi.spyOn(latching, 'release').mockReturnValue()],
  ['held while a command acquires', (latching) => latching.latches[0].tryAcquire()],
  ['shard 0 is latched after shard 1', (latching) => reverseRouting(latching)],
])('finds the violation: %s', (text, plant) => {
  const server = new InProcess({ shards: 2 });
  const { latching } = server.parts().executor;
  const violations: string[] = [];
  const fail = (error: Error): never => {
    violations.push(error.message);
    throw error;
  };
  Object.assign(latching.assertions, { fail });
  plant(latching);
  try {
    server.run('MSET', 'a', '1', 'b', '2');
  } catch (error) {
    if (violations.length === 0) throw error;
  }
  expect(violations[0]).toContain(text);
});

function reverseRouting(latching: CommandLatches): void {
  const acquire = latching.acquire.bind(latching);
  latching.acquire = () => {
    latching['ctx'].held.set([1, 0]);
    return acquire();
  };
}
