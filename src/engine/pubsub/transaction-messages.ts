/**
 * Buffers the messages that EXEC or a script publishes, when the commit can fail (ReplyLedger) or the transaction can
 * roll back. Such messages usually announce the transaction's writes, so they are appended to the event log after its
 * records, and reach subscribers only if those records are committed (rule "durable before visible").
 *
 *   messages   | u32 1: shard channel | u32 bytes of the name | u32 bytes of the text | name | text |  the next message …
 */
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { ALL_SHARDS, type EventLog } from './event-log.ts';
import type { SubscriptionRegistry } from './subscription-registry.ts';

const HEADER_BYTES = 12;

/** Buffers the messages of the running transaction until `release` publishes them. */
export class TransactionMessages {
  private readonly log: EventLog;
  private readonly registry: SubscriptionRegistry;
  private readonly messages = new ReplyWriter(1024);
  private readonly header = Buffer.alloc(HEADER_BYTES);

  constructor(log: EventLog, registry: SubscriptionRegistry) {
    this.log = log;
    this.registry = registry;
  }

  /** The total size of the buffered messages. */
  get bytes(): number {
    return this.messages.pos;
  }

  /**
   * Keeps the message buf[start, end) for the channel buf[nameStart, nameEnd) until `release`. If there is no memory,
   * it throws and keeps no part of it.
   */
  add(isShard: boolean, buf: Buffer, nameStart: number, nameEnd: number, start: number, end: number): void {
    const { header, messages } = this;
    messages.reserve(HEADER_BYTES + nameEnd - nameStart + end - start);
    header.writeUInt32LE(+isShard, 0);
    header.writeUInt32LE(nameEnd - nameStart, 4);
    header.writeUInt32LE(end - start, 8);
    messages.raw(header, 0, HEADER_BYTES);
    messages.raw(buf, nameStart, nameEnd);
    messages.raw(buf, start, end);
  }

  /** Publishes the buffered messages. Call it after the operation has published its records. */
  release(): void {
    const { buf, pos } = this.messages;
    for (let at = 0; at < pos;) {
      const nameStart = at + HEADER_BYTES;
      const start = nameStart + buf.readUInt32LE(at + 4);
      const end = start + buf.readUInt32LE(at + 8);
      this.registry.publish(buf[at] === 1, this.log, buf, nameStart, start, start, end, ALL_SHARDS);
      at = end;
    }
    this.discard();
  }

  /** Discards the buffered messages. */
  discard(): void {
    this.messages.rewind(0);
  }
}
