import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { RecentNames } from '../../../../src/engine/scripting/recent-names.ts';
import { scriptSha } from '../../../../src/engine/scripting/script-sha.ts';
import { Args } from '../../../../src/resp/args.ts';

function argumentOf(buf: Buffer, start: number, length: number): Args {
  const args = Object.assign(new Args(), { buf, count: 1 });
  args.starts[0] = start;
  args.ends[0] = start + length;
  return args;
}

test('the SHA1 cache returns the right digest when scripts of equal length reuse one buffer', async () => {
  const length = fc.constantFrom(0, 1, 7, 65, 129, 193, 300, 40_000);
  const source = fc.tuple(length, fc.nat(2), fc.constantFrom(0, 0.25, 0.5, 0.9, 1));
  await fc.assert(
    fc.property(fc.array(source, { maxLength: 30, size: 'max' }), (sources) => {
      const [shas, buf] = [new RecentNames(scriptSha), Buffer.alloc(40_010)];
      for (const [length, byte, place] of sources) {
        buf.fill(0)[3 + Math.floor(place * (length - 1))] = byte;
        expect(shas.of(argumentOf(buf, 3, length), 0)).toBe(scriptSha(buf.subarray(3, 3 + length)));
      }
    }),
  );
});

test.each([1, 40, 300])('the name for %i bytes is computed once and cached for any buffer offset', (length) => {
  let made = 0;
  const names = new RecentNames(() => `name ${++made}`);
  const found = [0, 5].map((start) => names.of(argumentOf(Buffer.alloc(400, 'a'), start, length), 0));
  expect(found).toEqual(['name 1', 'name 1']);
});
