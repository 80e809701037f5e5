import { expect, test } from 'vitest';
import type { Session } from '../../../../src/engine/api/session/session.ts';
import type { ReplyDependencies } from '../../../../src/engine/dispatch/reply/reply-dependencies.ts';
import type { BlockedClients } from '../../../../src/engine/dispatch/waiting/blocked-clients.ts';
import type { FeedRead } from '../../../../src/features/replication/feed/feed-read.ts';
import { FeedReaders } from '../../../../src/features/replication/feed/feed-readers.ts';
import { Args } from '../../../../src/resp/args.ts';
import { ReplyWriter } from '../../../../src/resp/reply-writer.ts';

test('a read that cannot block does not stay counted, so that writes stop waking its worker', () => {
  let feeders = 0;
  const replication = { countFeeder: (_worker: number, by: number) => (feeders += by) };
  const session = { server: { replication } } as unknown as Session;
  const blocked = {
    blockUntil() {
      throw new RangeError('Array buffer allocation failed');
    },
  } as unknown as BlockedClients;
  const readers = new FeedReaders(blocked, {} as ReplyDependencies, 0);
  const read = { advance: () => false } as FeedRead;
  expect(() => readers.read(session, new Args(), read, 0, new ReplyWriter())).toThrow(RangeError);
  expect(feeders).toBe(0);
});
