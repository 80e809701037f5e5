import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { scriptSha } from '../../../../src/engine/scripting/script-sha.ts';
import { createScriptSources, NOT_STORED, ScriptSources } from '../../../../src/engine/scripting/script-sources.ts';

const CAPACITY = 16 * 1024;
const NO_LIMIT = Number.POSITIVE_INFINITY;

test('every thread reads the right source or none while scripts are added, removed and moved', async () => {
  const step = fc.record({ script: fc.nat(60), isLoaded: fc.nat(4), flushes: fc.nat(40), thread: fc.nat(1) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200, size: 'max' }), (steps) => {
      const memory = createScriptSources(CAPACITY);
      const threads = [new ScriptSources(memory), new ScriptSources(memory)];
      const added: { source: Buffer; handle: typeof NOT_STORED; mustStay: boolean }[] = [];
      for (const { script, isLoaded, flushes, thread } of steps) {
        const source = Buffer.alloc(script * 23, `${script} `);
        // The SHAs start with only three different prefixes, so that they collide in the hash buckets and form chains.
        const sha = `0000000${script % 3}${scriptSha(source).slice(8)}`;
        const { handle } = threads[thread].add(sha, source, isLoaded === 0, NO_LIMIT);
        if (handle !== NOT_STORED) {
          expect(threads[1 - thread].find(sha)).toEqual(handle);
          added.push({ source, handle, mustStay: isLoaded === 0 });
        }
        if (flushes !== 0) continue;
        threads[thread].flush();
        expect([threads[1 - thread].bytes, threads[1 - thread].find(sha)]).toEqual([0, NOT_STORED]);
        for (const one of added) one.mustStay = false;
      }
      const stored = added.filter(({ handle, mustStay }) => mustStay || threads[0].isStored(handle));
      for (const { source, handle } of stored) expect(threads[0].read(handle)?.equals(source)).toBe(true);
      expect(threads[0].count).toBe(new Set(stored.map(({ handle }) => handle.slot)).size);
    }),
  );
});
