/** Follows replies from a leader's commands through its log to the queue of the client's member. */
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { systemRandom } from '../../../../../src/env/random.ts';
import { NO_MEMBERS } from '../../../../../src/features/raft/core/members.ts';
import { NO_BYTES, RaftLog } from '../../../../../src/features/raft/core/raft-log.ts';
import { LogObserver } from '../../../../../src/features/raft/failover/log-observer.ts';
import { ReceiptInbox } from '../../../../../src/features/raft/failover/receipt-inbox.ts';
import { forEachReceipt } from '../../../../../src/features/raft/failover/receipt-record.ts';
import { ReceiptWriter } from '../../../../../src/features/raft/failover/receipt-writer.ts';
import { REQUEST, RequestQueue } from '../../../../../src/features/raft/proxy/request-queue.ts';
import { UnansweredRequests } from '../../../../../src/features/raft/proxy/unanswered-requests.ts';
import { raftClient } from '../../../../../src/features/raft/raft-client.ts';
import { MODE, STATUS } from '../../../../../src/features/raft/raft-memory.ts';
import type { LogReport } from '../../../../../src/features/raft/region-messages.ts';
import { Args } from '../../../../../src/resp/args.ts';
import type { InputBuffers } from '../../../../../src/server/net/input-buffers.ts';
import { frame } from '../../../../support/resp-client.ts';
import { ALL, DataRig } from '../data-rig.ts';

const RESENT = 'resent';
const BUFFERS = { take: (bytes: number) => Buffer.alloc(bytes), give() {} } as unknown as InputBuffers;

/** Both ends of a relay link in term 1. One rig serves as the leader and as the client's member. */
class Link {
  readonly log = new RaftLog({ read: () => [] });
  readonly replies: string[] = [];
  readonly reports: LogReport[] = [];
  readonly node: DataRig;
  readonly writer: ReceiptWriter;
  readonly observer: LogObserver;
  private readonly queue = new RequestQueue(BUFFERS);
  private readonly receipts;
  private received = 0;
  /** The REQUEST bits of the following writes. */
  writeBits: number = REQUEST.writes;

  constructor(node = new DataRig(MODE.leading)) {
    this.node = node;
    const [region] = node.raft.regions;
    region.status[STATUS.term] = 1;
    const inbox = new ReceiptInbox(node.raft, systemRandom);
    this.receipts = inbox.open(0, () => this.queue.markUnlogged(this.queue.sent));
    this.writer = raftClient(node.client.session).receipts = new ReceiptWriter(this.receipts.options);
    this.observer = new LogObserver(node.raft, 0, (report) =>
      report.kind === 'receipts' ? inbox.receive(report) : this.reports.push(report),
    );
    this.observer.observe(this.log, 0);
  }

  /** Runs commands as one quantum. Each command gets a log entry of its own, which is empty if it has no records. */
  run(...commands: string[]): void {
    const { reply, dispatcher } = this.node.worker;
    this.writer.beginQuantum(reply.pos);
    for (const command of commands) {
      const start = reply.pos;
      this.queue.writeStrings(command.split(' '));
      this.queue.add(command.startsWith('GET ') ? 0 : this.writeBits, 0, null);
      this.queue.takeUnsent('');
      dispatcher.dispatch(this.node.client.session, Args.of(...command.split(' ')));
      this.replies.push(reply.buf.toString('latin1', start, reply.pos));
      this.append(1, this.node.cut());
    }
    this.writer.endOutput(reply.buf, 0, reply.pos);
    reply.rewind(0);
  }

  receive(count: number): void {
    for (; this.received < count; this.received++) this.queue.shift();
    this.receipts.acknowledge(count);
    this.writer.acknowledge(count);
  }

  /** Commits the first `kept` log entries in term 2. */
  elect(kept: number): void {
    this.log.dropAfter(kept);
    this.append(2, null);
    this.log.commit(kept + 1);
    this.observer.observe(this.log, 0);
  }

  /** Returns the replies of the unanswered requests, with only the code of an error, or null if they must wait. */
  settle(): string[] | null {
    const { queue } = this;
    const { server, executor } = this.node.worker;
    const worker = { server, counters: executor.ctx.counters };
    const times = { endedMs: server.uptimeMs(), deadlineMs: Number.POSITIVE_INFINITY };
    if (!new UnansweredRequests(worker, queue, this.receipts, this.received, times).settle()) return null;
    return Array.from({ length: queue.count }, (_, i) =>
      String(queue.extrasOf(i)?.reply ?? RESENT).replace(/ .*/s, ''),
    );
  }

  private append(term: number, bytes: Buffer | null): void {
    this.log.append({
      index: this.log.lastIndex + 1,
      term,
      kind: bytes === null ? 'noop' : 'data',
      bytes: bytes ?? NO_BYTES,
    });
  }
}

test('requests up to the last committed write get their original replies, and the others are resent', async () => {
  const node = new DataRig(MODE.leading);
  const command = fc.constantFrom('INCR a', 'INCR b', 'GET a', 'GET b', 'DEL a b', 'SETNX a 5', 'GETDEL b');
  const quanta = fc.array(fc.array(command, { minLength: 1 }), { minLength: 1 });
  await fc.assert(
    fc.property(quanta, fc.nat(), fc.nat(), (all, keptChoice, receivedChoice) => {
      const link = new Link(node);
      const kept = keptChoice % (all.flat().length + 1);
      const received = receivedChoice % (kept + 1);
      for (const quantum of all) {
        link.run(...quantum);
        link.receive(Math.min(received, link.replies.length));
      }
      link.elect(kept);
      const lastWrite = link.log.read(1, kept, Number.POSITIVE_INFINITY).findLastIndex(({ kind }) => kind === 'data');
      expect(link.settle()).toEqual(link.replies.map((reply, i) => (i <= lastWrite ? reply : RESENT)).slice(received));
    }),
  );
});

test('a write is not resent before a later term has committed a log entry', () => {
  const link = new Link();
  link.run('INCR a');
  expect(link.settle()).toBeNull();
  link.elect(0);
  expect(link.settle()).toEqual([RESENT]);
});

test('a transaction that writes, and also reads any region, is never resent', () => {
  const link = new Link();
  link.writeBits |= REQUEST.anyRegion;
  link.run('INCR a');
  link.elect(1);
  expect(link.settle()).toEqual(['-UNKNOWN']);
});

test('a link is outdated once its leader leads in a later term', () => {
  const { writer, node } = new Link();
  expect(writer.isOutdated(node.raft)).toBe(false);
  node.raft.regions[0].status[STATUS.term] = 3;
  expect(writer.isOutdated(node.raft)).toBe(true);
});

test('receipts survive log compaction, but a snapshot from the leader makes the outcome unknown', () => {
  const [compacted, replaced] = [new Link(), new Link()];
  for (const link of [compacted, replaced]) link.run('GET a', 'INCR a', 'GET a');
  compacted.elect(3);
  compacted.log.compact(4);
  replaced.log.reset({ index: 4, term: 2, members: NO_MEMBERS, shards: ALL });
  for (const link of [compacted, replaced]) link.observer.observe(link.log, 0);
  expect(compacted.settle()).toEqual(['$-1\r\n', ':1\r\n', RESENT]);
  expect(replaced.settle()).toEqual(['-TRYAGAIN', '-UNKNOWN', RESENT]);
});

test('replies beyond the limits fail without running again', () => {
  const link = new Link();
  link.run('SETRANGE a 70000 x', 'GET a', 'GET b', 'SETRANGE a 17000000 x', 'GETDEL a');
  link.elect(5);
  expect(link.settle()).toEqual([':70001\r\n', '-TRYAGAIN', '$-1\r\n', ':17000001\r\n', '-NOREPLY']);
});

test('a follower applies the writes and skips their receipts', () => {
  const link = new Link();
  const follower = new DataRig(MODE.following);
  link.run('INCR a');
  expect(follower.apply(link.log.read(1, 1, 1)[0].bytes as Buffer)).toBe(true);
  follower.setMode(MODE.leading);
  expect(follower.send('GET', 'a')).toBe('$1\r\n1\r\n');
});

test.each([0, 1, 2])('a deposed leader learns that %d of its log entries were committed', (kept) => {
  const link = new Link();
  link.run('INCR a', 'INCR b');
  const entries = link.node.cutter.uncommitted.toArray();
  link.observer.watch({ term: 1, firstShard: 0, entries });
  link.observer.observe(link.log, 0);
  expect(link.reports).toEqual([]);
  link.elect(kept);
  expect(link.reports).toEqual([{ kind: 'deposal-outcome', firstShard: 0, ends: entries[kept - 1]?.ends ?? [] }]);
});

test('a record whose arguments cannot be allocated is reported like a malformed one', () => {
  const records = Buffer.from(frame(['RPUSH', 'list', ...Array(5000).fill('x')]));
  const grow = vi.spyOn(Args.prototype, 'grow').mockImplementationOnce(() => {
    throw new RangeError('Array buffer allocation failed');
  });
  expect(forEachReceipt(records, () => {})).toBe(false);
  grow.mockRestore();
  expect(forEachReceipt(records, () => {})).toBe(true);
});
