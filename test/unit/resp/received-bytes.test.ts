import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ReceivedBytes } from '../../../src/resp/received-bytes.ts';

test('received bytes are returned in order, and views of them never change', async () => {
  const step = fc.tuple(fc.uint8Array({ maxLength: 30 }), fc.nat(50), fc.nat(40));
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      const input = new ReceivedBytes();
      const views: Buffer[] = [];
      for (const [chunk, expectedBytes, wanted] of steps) {
        input.add(Buffer.from(chunk), expectedBytes);
        if (wanted > input.length) continue;
        views.push(input.buf.subarray(input.start, input.start + wanted));
        input.skip(wanted);
      }
      views.push(input.buf.subarray(input.start));
      expect(Buffer.concat(views)).toEqual(Buffer.concat(steps.map(([chunk]) => chunk)));
    }),
  );
});
