/**
 * With Raft: messages that EXEC or a script publishes. They usually announce its writes, so they enter the event log behind its records, and
 * reach subscribers only if those are committed (rule "durable before visible").
 */
import { ALL_SHARDS, type EventLog } from './event-log.ts';

export class TransactionMessages {
  private readonly log: EventLog;
  private readonly messages: { kind: number; name: Buffer; text: Buffer }[] = [];

  constructor(log: EventLog) {
    this.log = log;
  }

  append(...[kind, , , , a, aStart, aEnd, b, bStart, bEnd]: Parameters<EventLog['append']>): void {
    this.messages.push({
      kind,
      name: Buffer.from(a.subarray(aStart, aEnd)),
      text: Buffer.from(b!.subarray(bStart, bEnd)),
    });
  }

  /** Under the latches of the operation, after it has published its records. */
  release(): void {
    if (this.messages.length === 0) return;
    for (const { kind, name, text } of this.messages.splice(0))
      this.log.append(kind, ALL_SHARDS, 0, 0, name, 0, name.length, text, 0, text.length);
  }
}
