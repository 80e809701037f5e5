/**
 * Encodes published messages for the connections of this thread. Each message is encoded once, and all subscribers are
 * sent ranges of the same buffer.
 *
 *   buf   | message | message | message |  the same for RESP3  | message | …
 *         ^ a group: consecutive messages for the same listeners
 *
 * Invariant 1: ranges are valid until clear(), even if the buffer grows.
 */
import { ReplyWriter } from '../../resp/reply-writer.ts';
import type { LogRecord } from './event-log.ts';
import type { ListenersOfName } from './local-subscribers.ts';
import type { Listener, SharedPushes } from './push-listener.ts';

const PUSH = 62;
const WORDS = ['message', 'pmessage', 'smessage'];

/** Collects messages into groups. A group is sent by `flush`, or when a message for other listeners is added. */
export class MessageBatch implements SharedPushes {
  version = 0;
  private readonly out = new ReplyWriter(4096);
  private readonly send: (listener: Listener, start: number, end: number) => void;
  // These fields describe the current group.
  private listeners: ListenersOfName | null = null;
  private topic = 0;
  private name = '';
  private start = 0;
  /** The start of each message in the buffer, and its position in the log. */
  private readonly begins: number[] = [];
  private readonly positions: number[] = [];

  /** `send` sends buf[start, end) to a listener. */
  constructor(send: (listener: Listener, start: number, end: number) => void) {
    this.send = send;
  }

  get buf(): Buffer {
    return this.out.buf;
  }

  get pos(): number {
    return this.out.pos;
  }

  add(listeners: ListenersOfName, topic: number, name: string, record: LogRecord): void {
    const { out } = this;
    if (listeners !== this.listeners || topic !== this.topic) {
      this.flush();
      this.listeners = listeners;
      this.topic = topic;
      this.name = name;
      this.start = out.pos;
    }
    this.begins.push(out.pos);
    this.positions.push(record.position);
    out.array(3);
    out.bulkText(WORDS[topic]);
    out.bulk(record.buf, record.aStart, record.aEnd);
    out.bulk(record.buf, record.bStart, record.bEnd);
  }

  /** Sends the current group. */
  flush(): void {
    const { listeners, out, positions, start } = this;
    if (listeners === null) return;
    this.listeners = null;
    const end = out.pos;
    let pushes = -1;
    const isForAll = listeners.newest <= positions[0];
    for (const listener of listeners.all) {
      const from = isForAll ? start : this.beginFor(listener);
      if (from < 0) continue;
      if (listener.resp === 2) {
        this.send(listener, from, end);
        continue;
      }
      if (pushes < 0) pushes = this.writePushes(end);
      this.send(listener, from + pushes - start, end + pushes - start);
    }
    this.begins.length = positions.length = 0;
  }

  /** Returns the start of the first message after the listener's subscription, or -1 if there is none. */
  private beginFor(listener: Listener): number {
    const since = listener.subscriptions!.byTopic[this.topic].get(this.name) ?? Number.POSITIVE_INFINITY;
    const first = this.positions.findIndex((position) => position >= since);
    return first < 0 ? -1 : this.begins[first];
  }

  /**
   * Copies the group for RESP3, which differs in the first byte of each message only. Returns the start of the copy.
   */
  private writePushes(end: number): number {
    const { out, start } = this;
    const at = out.pos;
    out.raw(out.buf, start, end);
    for (const begin of this.begins) out.buf[begin - start + at] = PUSH;
    return at;
  }

  clear(): void {
    this.out.rewind(0);
    this.version++;
  }
}
