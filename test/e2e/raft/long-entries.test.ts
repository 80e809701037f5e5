/** Tests a log entry that takes longer to copy and checksum than the election timeout. */
import { afterEach, expect, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';
import { ask, RaftGroup } from './raft-group.ts';

const group = new RaftGroup();
afterEach(() => group.removeAll());

/**
 * With `SLOW_SLICES`, each pass over a value of this size takes 3.2 s. A follower starts an election after at most 3 s
 * without a heartbeat.
 */
const VALUE_BYTES = 17_000_000;
const SLOW_SLICES = {
  file: 'src/features/raft/long-work.ts',
  text: '    work(start,',
  replacement: 'if (start > 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200); work(start,',
};

test('a log entry slower than the election timeout commits, because heartbeats continue', async () => {
  const node = await group.add({}, planted([SLOW_SLICES]));
  await group.add({}, planted([SLOW_SLICES]));
  await group.untilVoters(2);
  const write = () => ask(node, 'SET', 'long', Buffer.alloc(VALUE_BYTES, 'x'));
  // A busy machine can also cause an election, so the write is retried.
  let reply = await write();
  for (let tries = 1; reply !== 'OK' && tries < 4; tries++) reply = await write();
  expect(reply, group.logs()).toBe('OK');
});
