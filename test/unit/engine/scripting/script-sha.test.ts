import fc from 'fast-check';
import { expect, test } from 'vitest';
import { RecentShas, scriptSha } from '../../../../src/engine/scripting/script-sha.ts';

test('a recent source has its own SHA1, also when others of its length have been in the same buffer', () => {
  const source = fc.tuple(fc.constantFrom(0, 1, 65, 129, 193, 40_000), fc.nat(2), fc.constantFrom(0, 0.5, 1));
  fc.assert(
    fc.property(fc.array(source, { maxLength: 30 }), (sources) => {
      const [shas, buf] = [new RecentShas(), Buffer.alloc(40_010)];
      for (const [length, byte, place] of sources) {
        buf.fill(0)[3 + Math.floor(place * (length - 1))] = byte;
        expect(shas.of(buf, 3, 3 + length)).toBe(scriptSha(buf.subarray(3, 3 + length)));
      }
    }),
  );
});
