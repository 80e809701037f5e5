import { expect, test } from 'vitest';
import { COMMANDS } from '../../../../../src/features/list.ts';
import { Args } from '../../../../../src/resp/args.ts';
import { WorkerRig } from '../worker-rig.ts';

// Durability rules and histories call `keysOf` after the routing, where a failed allocation terminates the process.
test.each([
  ['SADD', 1],
  ['PUBLISH', 0],
])('finding the keys of %s allocates nothing for its other arguments', (name, keys) => {
  const { router, ctx } = new WorkerRig({ shards: 2 }).workers[0].executor;
  const [{ keyArgs }, { hashes }] = [router, ctx];
  expect(router.keysOf(COMMANDS.byName(name)!, Args.ofList([name, ...Array(10_000).fill('a')]))).toBe(keys);
  expect(router.keyArgs).toBe(keyArgs);
  expect(ctx.hashes).toBe(hashes);
});
