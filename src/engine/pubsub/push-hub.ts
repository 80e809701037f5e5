/**
 * Pub/sub, client-side caching and MONITOR for one worker: manages subscriptions, and delivers the records of the event
 * log to connections.
 *
 * Invariant 1: pushes are sent through the connection's outbox, after the replies that precede them
 *              (rule "durable before visible").
 * Invariant 2: a connection that may have missed a record is either closed or notified to flush its cache. A subscriber
 *              that stays connected has therefore received everything.
 */

import { runAllSteps } from '../../../native-free-shm/sync/deferred-cleanup.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { ChangePushes } from './change-pushes.ts';
import { ALL_SHARDS, EVENT, EventLog, LogRecord, MONITOR_TOPIC, READ_LOST, READ_MORE, WANT } from './event-log.ts';
import { type DeliverOn, isForNode, writeKeyEvent } from './key-event-records.ts';
import { NamedListeners, PatternTable } from './local-subscribers.ts';
import { MessageBatch } from './message-batch.ts';
import type { PubsubMemory } from './pubsub-memory.ts';
import { type Listener, listenedBytes, type PushPeer, Subscriptions } from './push-listener.ts';
import { ReadTracking } from './read-tracking.ts';
import { MAX_NAME_BYTES, PREFIX_TOPIC, SubscriptionRegistry, TOPIC } from './subscription-registry.ts';
import { INVALIDATE_CHANNEL, TrackingClients } from './tracking-clients.ts';
import { TRACKED } from './tracking-table.ts';
import { TransactionMessages } from './transaction-messages.ts';

const PUSH = 62;
const ARRAY = 42;

/**
 * A worker's entry point for pushes. It owns the worker's views of the event log, the subscriptions and the tracked
 * keys.
 */
export class PushHub {
  readonly log: EventLog;
  /**
   * The log of published messages to send to other nodes, if a feature forwards them. Those messages are then not
   * written to the stream of changes.
   */
  remoteLog: EventLog | null = null;
  /** True if messages published inside a transaction are delivered only when the transaction commits. */
  defersMessages = false;
  readonly transactionMessages: TransactionMessages;
  /** True if the messages in `batch` must be held until the journals are durable. */
  private isBatchHeld = false;
  readonly registry: SubscriptionRegistry;
  readonly tracking: TrackingClients;
  readonly reads: ReadTracking;
  readonly changes: ChangePushes;
  /** Called after a subscription has begun or ended. */
  onSubscription: ((listener: Listener, topic: number, name: string, isOn: boolean) => void) | null = null;
  private readonly channels = new NamedListeners();
  private readonly patterns = new PatternTable();
  private readonly shardChannels = new NamedListeners();
  /** A filter that selects the receivers during `announce`. Null at all other times. */
  private audience: ((listener: Listener) => boolean) | null = null;
  private lastChannel = '';
  private readonly monitors = new Set<Listener>();
  /** All subscribers and monitors of this worker. */
  private readonly listeners = new Set<Listener>();
  /** Connections with pushes that are not in their outbox yet. */
  private readonly touched = new Set<PushPeer>();
  private readonly batch = new MessageBatch((listener, start, end) => this.sendShared(listener, start, end));
  private readonly out = new ReplyWriter(4096);
  private readonly names = new ReplyWriter(1024);

  constructor(parts: {
    memory: PubsubMemory;
    worker: number;
    workers: number;
    hashKey: [number, number];
    wakeWorker: (worker: number) => void;
    /** Returns true if this ClientRecords index still belongs to the client with this id. */
    isOpen: (record: number, id: number) => boolean;
    /** Finds a client of this worker. */
    byId: (id: number) => Listener | null;
    /** Makes the operations of all workers report the keys that they change, from now on. */
    markAllChanges: () => void;
  }) {
    const { memory, worker, workers } = parts;
    this.log = new EventLog(memory.log, worker, parts.wakeWorker);
    this.registry = new SubscriptionRegistry(memory.registry, worker, workers, parts.hashKey);
    this.tracking = new TrackingClients({
      memory: memory.tracking,
      worker,
      log: this.log,
      registry: this.registry,
      isOpen: parts.isOpen,
      byId: parts.byId,
      markAllChanges: parts.markAllChanges,
      send: (listener, bytes, start, end, shard) => this.send(listener, bytes, start, end, shard),
    });
    this.reads = new ReadTracking(this.tracking, this.log, worker);
    this.transactionMessages = new TransactionMessages(this.log, this.registry);
    this.changes = new ChangePushes(this.log, this.tracking.table, this.registry);
  }

  // ---- for INFO: statistics of all workers

  channelCount(): number {
    return this.registry.names(TOPIC.channel);
  }

  patternCount(): number {
    return this.registry.names(TOPIC.pattern);
  }

  shardChannelCount(): number {
    return this.registry.names(TOPIC.shardChannel);
  }

  trackedKeys(): number {
    return this.tracking.table.keys();
  }

  trackedItems(): number {
    return this.tracking.table.figure(TRACKED.items);
  }

  trackedPrefixes(): number {
    return this.tracking.table.figure(TRACKED.prefixes);
  }

  trackingClients(): number {
    return this.tracking.table.figure(TRACKED.clients);
  }

  // ---- subscriptions

  get maxNameBytes(): number {
    return MAX_NAME_BYTES;
  }

  /**
   * Subscribes to `name` (latin1). A repeated subscription has no effect. Returns false if there is no memory for it.
   */
  subscribe(listener: Listener, topic: number, name: string): boolean {
    const subscriptions = (listener.subscriptions ??= new Subscriptions());
    if (subscriptions.byTopic[topic].has(name)) return true;
    if (!listener.heap.reserve(listenedBytes(name))) return false;
    this.log.want(WANT.subscriptions, true);
    const since = this.registry.add(topic, Buffer.from(name, 'latin1'), this.log);
    if (since < 0) {
      listener.heap.release(listenedBytes(name));
      this.updateWants();
      return false;
    }
    subscriptions.byTopic[topic].set(name, since);
    this.tableOf(topic).add(name, listener, since);
    listener.isSubscriber = true;
    this.listeners.add(listener);
    this.onSubscription?.(listener, topic, name, true);
    return true;
  }

  /** Ends a subscription. Returns false if there was none. */
  unsubscribe(listener: Listener, topic: number, name: string): boolean {
    const { subscriptions } = listener;
    if (subscriptions === null || !subscriptions.byTopic[topic].delete(name)) return false;
    this.tableOf(topic).remove(name, listener);
    listener.heap.release(listenedBytes(name));
    this.registry.remove(topic, Buffer.from(name, 'latin1'));
    listener.isSubscriber = subscriptions.total > 0;
    this.forgetIfIdle(listener);
    this.onSubscription?.(listener, topic, name, false);
    return true;
  }

  /**
   * Cancels all subscriptions to the shard channels for which `isLost` returns true, and sends `sunsubscribe` to the
   * affected clients. Must not be called during a quantum.
   */
  endShardChannels(isLost: (name: string) => boolean, onEnd: (listener: Listener) => void): void {
    const { out } = this;
    const names = this.shardChannels.names().filter(isLost);
    if (names.length === 0) return;
    this.catchUp();
    for (const name of names) {
      for (const listener of [...(this.shardChannels.of(name)?.all ?? [])]) {
        this.unsubscribe(listener, TOPIC.shardChannel, name);
        if (listener.peer !== null) onEnd(listener);
        out.rewind(0);
        out.resp = listener.resp;
        out.push(3);
        out.bulkText('sunsubscribe');
        out.bulkText(name);
        out.integer(listener.subscriptions!.sharded);
        this.send(listener, out.buf, 0, out.pos, -1);
      }
    }
    this.flush();
  }

  private tableOf(topic: number): NamedListeners | PatternTable {
    if (topic === TOPIC.channel) return this.channels;
    return topic === TOPIC.pattern ? this.patterns : this.shardChannels;
  }

  /** Ends all subscriptions, MONITOR and tracking of a client (RESET). */
  leave(listener: Listener): void {
    runAllSteps(this.leaving(listener));
  }

  /** Like `leave`, but as a generator that works incrementally. Used for a closed connection. */
  *leaving(listener: Listener): Generator<boolean, void> {
    this.setMonitor(listener, false);
    yield* this.tracking.leaving(listener);
    const topics = listener.subscriptions?.byTopic ?? [];
    for (const [topic, names] of topics.entries()) {
      for (const name of names.keys()) {
        this.unsubscribe(listener, topic, name);
        yield true;
      }
    }
    this.forgetIfIdle(listener);
  }

  setMonitor(listener: Listener, on: boolean): void {
    if (listener.isMonitor === on) return;
    listener.isMonitor = on;
    if (on) {
      this.log.want(WANT.monitor, true);
      this.monitors.add(listener);
      this.listeners.add(listener);
      return;
    }
    this.monitors.delete(listener);
    this.forgetIfIdle(listener);
  }

  private forgetIfIdle(listener: Listener): void {
    if (!listener.isSubscriber && !listener.isMonitor) this.listeners.delete(listener);
    this.updateWants();
  }

  private updateWants(): void {
    const { log } = this;
    log.want(WANT.subscriptions, !(this.channels.isEmpty && this.patterns.isEmpty && this.shardChannels.isEmpty));
    log.want(WANT.monitor, this.monitors.size > 0);
  }

  // ---- delivery

  /** Delivers new records. Returns true if there are more. Must not be called during an operation. */
  deliver(): boolean {
    const more = this.read();
    this.flush();
    return more;
  }

  /**
   * Queues all new records on their connections without sending them; flush() sends them later. May be called during a
   * quantum.
   */
  gather(): void {
    while (this.read());
    this.isGathered = this.touched.size > 0;
  }

  /** True if gather() has left pushes that flush() must send. */
  isGathered = false;

  flush(): void {
    this.isGathered = false;
    if (this.touched.size === 0 && this.batch.pos === 0) return;
    for (const peer of this.touched) peer.flushPushes();
    this.touched.clear();
    this.batch.clear();
  }

  /**
   * Reads one slice of the event log and queues its records on their connections. Returns true if more records remain.
   */
  private read(): boolean {
    if (!this.log.listening || !this.log.hasNewRecords()) return false;
    const outcome = this.log.read(this.onRecord);
    this.batch.flush();
    if (outcome === READ_LOST) this.handleLoss(this.log.lostFrom);
    this.tracking.endOfRecords();
    return outcome === READ_MORE || outcome === READ_LOST;
  }

  /** Delivers all new records. */
  catchUp(): void {
    while (this.deliver());
  }

  /**
   * Sends a message that the server itself originates to this worker's subscribers of `channel` for which `isFor`
   * returns true. Must not be called during a quantum.
   */
  announce(channel: string, text: string, isFor: (listener: Listener) => boolean): void {
    const record = Object.assign(new LogRecord(), { kind: EVENT.message, position: Number.POSITIVE_INFINITY });
    this.audience = isFor;
    this.deliverKeyEvent(
      record,
      Buffer.from(channel, 'latin1'),
      0,
      channel.length,
      Buffer.from(text, 'latin1'),
      0,
      text.length,
    );
    this.audience = null;
    this.flush();
  }

  /**
   * Handles the loss of the records from `position` onwards, which were overwritten before this worker read them.
   * Closes the monitors, and only those subscribers for which a lost record was intended.
   */
  private handleLoss(position: number): void {
    for (const listener of [...this.listeners])
      if (listener.isMonitor || this.hasMissed(listener, position)) listener.peer?.close();
    const redirectTargets = this.log.hasRedirects ? this.channels.of(INVALIDATE_CHANNEL)?.all : undefined;
    this.tracking.handleLoss(position, [...(redirectTargets ?? [])]);
  }

  private hasMissed({ subscriptions }: Listener, position: number): boolean {
    for (const [topic, names] of subscriptions?.byTopic.entries() ?? []) {
      for (const [name, since] of names)
        if (this.registry.lastRecord(topic, Buffer.from(name, 'latin1')) >= Math.max(position, since)) return true;
    }
    return false;
  }

  private closeOverrun({ number: topic, buf, aStart, aEnd, position }: LogRecord): void {
    const name = buf.toString('latin1', aStart, aEnd);
    if (topic === PREFIX_TOPIC) return this.tracking.closeOverrun(name);
    const listeners = topic === MONITOR_TOPIC ? this.monitors : (this.tableOf(topic).of(name)?.all ?? []);
    for (const listener of [...listeners]) {
      const since = listener.subscriptions?.byTopic[topic]?.get(name) ?? 0;
      if (since <= position) listener.peer?.close();
    }
  }

  private readonly onRecord = (record: LogRecord): void => {
    if ((record.shard === ALL_SHARDS) !== this.isBatchHeld) {
      this.batch.flush();
      this.isBatchHeld = !this.isBatchHeld;
    }
    switch (record.kind) {
      case EVENT.message:
        this.deliverMessage(record);
        return;
      case EVENT.shardMessage:
        this.addToBatch(record, this.shardChannels, TOPIC.shardChannel);
        return;
    }
    // Flush the batched messages first, so that other kinds of records do not overtake them.
    this.batch.flush();
    switch (record.kind) {
      case EVENT.keyEvent:
        writeKeyEvent(record, this.names, this.deliverKeyEvent);
        return;
      case EVENT.overrun:
        this.closeOverrun(record);
        return;
      case EVENT.monitor:
        for (const monitor of this.monitors) this.send(monitor, record.buf, record.aStart, record.aEnd, -1);
        return;
      default:
        this.tracking.onRecord(record);
    }
  };

  private addToBatch(record: LogRecord, table: NamedListeners, topic: number): void {
    const name = this.channelOf(record);
    const listeners = table.of(name);
    if (listeners !== null) this.batch.add(listeners, topic, name, record);
  }

  /**
   * Returns the record's channel name, reusing the previous string if it is the same. Consecutive messages often have
   * the same channel, and comparing bytes is cheaper than creating and hashing a new string.
   */
  private channelOf({ buf, aStart, aEnd }: LogRecord): string {
    const last = this.lastChannel;
    let isSame = last.length === aEnd - aStart;
    for (let i = 0; isSame && i < last.length; i++) isSame = last.charCodeAt(i) === buf[aStart + i];
    return isSame ? last : (this.lastChannel = buf.toString('latin1', aStart, aEnd));
  }

  /** Delivers a message to the subscribers of its channel, then to those of matching patterns. */
  private deliverMessage(record: LogRecord): void {
    this.addToBatch(record, this.channels, TOPIC.channel);
    if (this.patterns.isEmpty) return;
    this.batch.flush();
    this.deliverByPattern(record, record.buf, record.aStart, record.aEnd, record.buf, record.bStart, record.bEnd);
  }

  private readonly deliverKeyEvent: DeliverOn = (record, channel, channelStart, channelEnd, message, start, end) => {
    const { out } = this;
    const name = channel.toString('latin1', channelStart, channelEnd);
    const listeners = this.channels.of(name);
    if (listeners !== null) {
      out.rewind(0);
      out.resp = 3;
      out.push(3);
      out.bulkText('message');
      out.bulk(channel, channelStart, channelEnd);
      out.bulk(message, start, end);
      this.sendWritten(listeners.all, TOPIC.channel, name, record);
    }
    this.deliverByPattern(record, channel, channelStart, channelEnd, message, start, end);
  };

  private readonly deliverByPattern: DeliverOn = (record, channel, channelStart, channelEnd, message, start, end) => {
    const { out } = this;
    if (this.patterns.isEmpty) return;
    this.patterns.forMatching(channel, channelStart, channelEnd, (text, pattern, matching) => {
      out.rewind(0);
      out.resp = 3;
      out.push(4);
      out.bulkText('pmessage');
      out.bulk(pattern, 0, pattern.length);
      out.bulk(channel, channelStart, channelEnd);
      out.bulk(message, start, end);
      this.sendWritten(matching, TOPIC.pattern, text, record);
    });
  };

  /** Sends the push in `out` to all listeners that subscribed before the record. */
  private sendWritten(listeners: ReadonlySet<Listener>, topic: number, name: string, record: LogRecord): void {
    const { buf, pos } = this.out;
    for (const listener of listeners) {
      if (listener.subscriptions!.byTopic[topic].get(name)! > record.position) continue;
      if (record.kind === EVENT.keyEvent && !isForNode(listener.share, topic, name, record.shard)) continue;
      if (this.audience?.(listener) === false) continue;
      // RESP2 and RESP3 differ in this byte only.
      buf[0] = listener.resp === 3 ? PUSH : ARRAY;
      this.send(listener, buf, 0, pos, record.shard);
    }
  }

  private sendShared(listener: Listener, start: number, end: number): void {
    const { peer } = listener;
    if (peer === null) return;
    this.touched.add(peer);
    if (this.isBatchHeld) peer.push(this.batch.buf, start, end, ALL_SHARDS);
    else peer.pushShared(this.batch, start, end);
  }

  private send(listener: Listener, bytes: Buffer, start: number, end: number, shard: number): void {
    const { peer } = listener;
    if (peer === null) return;
    this.touched.add(peer);
    peer.push(bytes, start, end, shard);
  }
}
