import { expect, test } from 'vitest';
import { introduce, SnapshotReceiver } from '../../../../src/features/replication/psync-client.ts';

const MARK = '0123456789'.repeat(4);
const SNAPSHOT = `first ${MARK.slice(0, -1)} last`;
const COMMAND = '*1\r\n$4\r\nPING\r\n';

/** Delivers `stream` in chunks to a target that accepts `writeBytes` at a time. Returns the snapshot and the rest. */
function receive(header: string, stream: Buffer, chunkBytes: number, writeBytes: number): string[] {
  let [snapshot, used, arrived] = ['', 0, 0];
  const socket = { unread: () => stream.subarray(used, arrived), consume: (bytes: number) => void (used += bytes) };
  const write = (bytes: Buffer): number => {
    snapshot += bytes.subarray(0, writeBytes);
    return Math.min(bytes.length, writeBytes);
  };
  const receiver = new SnapshotReceiver(header, () => ({ write, complete() {}, abandon() {} }));
  for (let reads = 0; !receiver.take(socket); arrived += chunkBytes)
    if (++reads > 2 * stream.length) throw new Error('the end of the snapshot was not found');
  return [snapshot, String(stream.subarray(used))];
}

test.each([
  [`$${SNAPSHOT.length}`, SNAPSHOT],
  [`$EOF:${MARK}`, SNAPSHOT + MARK],
])('finds the end of the snapshot after %s in chunks of any size', (header, body) => {
  const stream = Buffer.from(body + COMMAND);
  for (let chunkBytes = 1; chunkBytes <= stream.length; chunkBytes++)
    for (const writeBytes of [1, 7, 1000])
      expect(receive(header, stream, chunkBytes, writeBytes)).toEqual([SNAPSHOT, COMMAND]);
});

test('the error for a refused AUTH does not repeat the password', () => {
  const dialogue = introduce('', 'secret', []);
  expect(dialogue.next().value[0]).toEqual(['AUTH', 'secret']);
  expect(() => dialogue.next("-ERR unknown command 'AUTH', with args beginning with: 'secret'")).toThrow(
    /^Unable to AUTH to MASTER: -ERR unknown command 'AUTH'$/,
  );
});

test('the introduction returns the refusals of its options, but not that of the version', () => {
  const dialogue = introduce('', '', [['rdb-only', 1]]);
  const commands = dialogue.next().value;
  const results = commands.map((words) => dialogue.next(words[1] === 'capa' ? '+OK' : `-ERR ${words[1]}`));
  expect(results.at(-1)).toEqual({ done: true, value: ['-ERR rdb-only'] });
});
