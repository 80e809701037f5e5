import { expect, test } from 'vitest';
import { keptBytes } from '../../../../src/resp/lasting-buffers.ts';
import { InputBuffers } from '../../../../src/server/net/input-buffers.ts';
import { UnparsedInput } from '../../../../src/server/net/unparsed-input.ts';

const READ_BYTES = 100_000;
const FRAME_BYTES = 50 * READ_BYTES + 7;

/** Returns an input that holds a frame of ones plus the rest of the last read, and the buffers that it used. */
function withHugeFrame() {
  const input = new UnparsedInput(new InputBuffers());
  const buffers = new Set<Buffer | null>();
  const read = Buffer.alloc(READ_BYTES, 1);
  for (; input.bytes < FRAME_BYTES; buffers.add(input.buf)) input.append(read, 0, READ_BYTES, FRAME_BYTES);
  return { input, buffers };
}

test('a huge frame is never copied, not even for a command that waits', () => {
  const { input, buffers } = withHugeFrame();
  expect(buffers.size).toBe(1);
  expect(keptBytes(input.buf!, 0, FRAME_BYTES).buffer === input.buf!.buffer).toBe(true);
  expect(keptBytes(input.buf!, FRAME_BYTES, input.end).buffer === input.buf!.buffer).toBe(false);
});

test.each(['a rest', 'no rest'])('later input does not overwrite a huge frame that is followed by %s', (rest) => {
  const { input } = withHugeFrame();
  const kept = keptBytes(input.buf!, 0, FRAME_BYTES);
  if (rest === 'a rest') input.start = FRAME_BYTES;
  else input.rewind(Number.POSITIVE_INFINITY);
  for (let i = 0; i < 20; i++) input.append(Buffer.alloc(READ_BYTES, 2), 0, READ_BYTES, 0);
  expect(kept.includes(2)).toBe(false);
});
