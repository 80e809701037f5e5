import { expect, test } from 'vitest';
import { InputBuffers } from '../../../../src/server/net/input-buffers.ts';
import { UnparsedInput } from '../../../../src/server/net/unparsed-input.ts';

const MIB = 2 ** 20;

test('frames of similar sizes that arrive in pieces use the same memory again', () => {
  const input = new UnparsedInput(new InputBuffers());
  const used = new Set<ArrayBufferLike>();
  for (let frame = 0; frame < 50; frame++) {
    const piece = Buffer.alloc(100_000 + frame, frame);
    for (let i = 0; i < 8; i++) {
      input.append(piece, 0, piece.length, 0);
      used.add(input.buf!.buffer);
    }
    expect(input.buf!.subarray(input.start, input.end).equals(Buffer.alloc(8 * piece.length, frame))).toBe(true);
    input.drop();
  }
  expect(used.size).toBe(4);
});

test('a buffer has the requested length, wastes at most 25%, and is never handed out twice at once', () => {
  const buffers = new InputBuffers();
  for (const bytes of [513, 640, 641, 1024, 1025, 70_000, 4 * MIB]) {
    buffers.give(buffers.take(bytes, false));
    const [one, other] = [buffers.take(bytes, false), buffers.take(bytes, false)];
    expect([one.length, other.length]).toEqual([bytes, bytes]);
    expect(one.buffer.byteLength).toBeLessThanOrEqual(bytes * 1.25);
    expect(one.buffer === other.buffer).toBe(false);
  }
});

test('at most 8 MiB of buffers are cached, and unused ones are dropped', () => {
  const buffers = new InputBuffers();
  const takeMany = () => Array.from({ length: 16 }, () => buffers.take(MIB, false));
  const first = takeMany();
  const reused = (taken: Buffer[]) => taken.filter((one) => first.some(({ buffer }) => buffer === one.buffer));
  for (const one of first) buffers.give(one);
  buffers.dropUnneeded();
  const again = reused(takeMany());
  expect(again).toHaveLength(8);
  for (const one of again) buffers.give(one);
  buffers.dropUnneeded();
  buffers.dropUnneeded();
  expect(reused(takeMany())).toHaveLength(0);
});
