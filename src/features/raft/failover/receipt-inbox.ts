/** Keeps the committed receipts of a worker's relay links until the same replies have arrived from the leader. */

import type { Random } from '../../../env/random.ts';
import { ReplyScanner } from '../../../resp/reply-end.ts';
import { incarnationOf, ownId } from '../group-view.ts';
import { type SharedRaftState, STATUS } from '../raft-memory.ts';
import type { LogReport, ReceiptBatch } from '../region-messages.ts';
import { forEachReceipt, linkPrefix, numberAt, UNCOUNTED } from './receipt-record.ts';
import type { ReceiptOptions } from './receipt-writer.ts';

/** Receipts accumulate only while the client is not reading its replies. Beyond this size, they are discarded. */
const MAX_LINK_BYTES = 64 << 20;
const ID_BYTES = 8;

/** The committed replies of a link, by their numbers. */
export interface LoggedReplies {
  /** The replies of requests that wrote a receipt. */
  readonly writes: Map<number, Buffer>;
  /** By region: the earlier replies in those receipts. Only a request's own region confirms what it has read. */
  readonly earlier: Map<number, Buffer>[];
}

/** The receipts of one link. */
export class LinkReceipts {
  readonly options: ReceiptOptions;
  /** Called when receipts for the requests sent so far may have been missed. */
  readonly onGap: () => void;
  private readonly inbox: ReceiptInbox;
  private readonly batches: { region: number; last: number; records: Buffer }[] = [];
  private bytes = 0;
  private received = 0;

  constructor(inbox: ReceiptInbox, options: ReceiptOptions, onGap: () => void) {
    this.inbox = inbox;
    this.options = options;
    this.onGap = onGap;
  }

  add(region: number, { last, records }: ReceiptBatch): void {
    if (last < this.received) return;
    if (this.bytes + records.length > MAX_LINK_BYTES) return this.onGap();
    this.bytes += records.length;
    this.batches.push({ region, last, records: Buffer.from(records) });
  }

  /** Discards the receipts of the first `count` replies, which have arrived on the link. */
  acknowledge(count: number): void {
    this.received = count;
    while (this.batches.length > 0 && this.batches[0].last < count) this.bytes -= this.batches.shift()!.records.length;
  }

  /** Returns true if no further receipt of this link can be committed in the region. */
  isComplete(region: number): boolean {
    return (this.inbox.terms[region] ?? 0) > (this.options.terms[region] ?? 0);
  }

  /** Parses the receipts. Calls `onGap` if one of them does not tell which reply its request got. */
  read(): LoggedReplies {
    const logged: LoggedReplies = { writes: new Map(), earlier: [] };
    for (const { region, records } of this.batches) {
      const isParsed = forEachReceipt(records, (args) => {
        for (let i = 2; i < args.count; i += 2) {
          const into = i + 2 === args.count ? logged.writes : (logged.earlier[region] ??= new Map());
          const first = numberAt(args, i);
          const replies = records.subarray(args.starts[i + 1], args.ends[i + 1]);
          if (first === UNCOUNTED || !splitReplies(replies, first, into)) this.onGap();
        }
      });
      if (!isParsed) this.onGap();
    }
    return logged;
  }

  close(): void {
    this.inbox.close(this.options.link);
  }
}

/** Adds consecutive replies to a map. Returns false if the last is incomplete, as for an EXEC with MIGRATE. */
function splitReplies(replies: Buffer, first: number, into: Map<number, Buffer>): boolean {
  const scanner = new ReplyScanner();
  for (let at = 0, next = 0, number = first; at < replies.length; at = next) {
    next = scanner.scan(replies, at, replies.length);
    if (next < 0) return false;
    into.set(number++, replies.subarray(at, next));
  }
  return true;
}

/** Distributes the reports of the LogObservers to the links of one worker. */
export class ReceiptInbox {
  /** By region: all receipts of earlier terms have been received. */
  readonly terms: number[] = [];
  private readonly raft: SharedRaftState;
  private readonly random: Random;
  private readonly links = new Map<string, LinkReceipts>();

  constructor(raft: SharedRaftState, random: Random) {
    this.raft = raft;
    this.random = random;
  }

  /** Registers a link. The caller must close the result. */
  open(nextReply: number, onGap: () => void): LinkReceipts {
    const { raft } = this;
    const link = linkPrefix(ownId(raft)) + this.random.hex(ID_BYTES);
    const terms = raft.regions
      .slice(0, raft.count)
      .map(({ number, status }) => (raft.regionOfShard.includes(number) ? status[STATUS.term] : 0));
    const incarnation = incarnationOf(raft, ownId(raft));
    const receipts = new LinkReceipts(this, { link, incarnation, terms, nextReply }, onGap);
    this.links.set(link, receipts);
    Atomics.add(raft.receiptLinks, 0, 1);
    return receipts;
  }

  close(link: string): void {
    if (this.links.delete(link)) Atomics.sub(this.raft.receiptLinks, 0, 1);
  }

  receive({ region, term, hasGap, batches }: Extract<LogReport, { kind: 'receipts' }>): void {
    if (hasGap) for (const link of this.links.values()) link.onGap();
    for (const batch of batches) this.links.get(batch.link)?.add(region, batch);
    this.terms[region] = term;
  }
}
