import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { BroadcastPipe, createPipeMemory, PIPE } from '../../../../native-free-shm/sync/broadcast-pipe.ts';

const READERS = 3;
const RING_BYTES = 16;
const step = fc.tuple(fc.nat(READERS), fc.integer({ min: 1, max: 40 }));

test('each reader gets all bytes in order, even when the counters wrap', async () => {
  const check = (steps: [who: number, bytes: number][], first: number): void => {
    const memory = createPipeMemory(READERS, RING_BYTES);
    for (const word of [0, 3, 5, 7]) new Int32Array(memory.control)[word] = first;
    const pipe = new BroadcastPipe(memory);
    const written: number[] = [];
    const read: number[][] = [[], [], []];
    const take = (reader: number, to: Buffer): number => {
      const bytes = pipe.read(reader, to);
      read[reader].push(...to.subarray(0, Math.max(bytes, 0)));
      return bytes;
    };
    for (const [who, bytes] of steps) {
      const buf = Buffer.from(Array.from({ length: bytes }, (_, i) => written.length + i));
      if (who === READERS) written.push(...buf.subarray(0, pipe.write(buf, 0)));
      else expect(take(who, buf)).toBeGreaterThanOrEqual(0);
    }
    pipe.end();
    for (let reader = 0; reader < READERS; reader++) while (take(reader, Buffer.alloc(5)) !== PIPE.ended);
    expect(read).toEqual([written, written, written]);
  };
  await fc.assert(fc.property(fc.array(step, { minLength: 100 }), fc.constantFrom(0, 2 ** 31 - 20, -20), check));
});

test('removing a reader unblocks the writer, and that reader gets `gone` instead of end of data', () => {
  const pipe = new BroadcastPipe(createPipeMemory(2, RING_BYTES));
  const buf = Buffer.alloc(RING_BYTES);
  pipe.write(buf, 0);
  pipe.read(1, buf);
  expect([pipe.write(buf, 0), pipe.slowest().reader]).toEqual([0, 0]);
  pipe.remove(0);
  expect(pipe.write(buf, 0)).toBe(RING_BYTES);
  pipe.end();
  expect(pipe.read(0, buf)).toBe(PIPE.gone);
});
