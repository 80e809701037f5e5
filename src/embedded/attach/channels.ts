/**
 * Multiplexes several connections (channels) over one pair of rings. Both ends use this class. The kind of a ring
 * message is the channel number, and the payload is the channel's next bytes. An empty payload closes the channel.
 * The highest kind is reserved for half-closes.
 *
 * Invariant 1: data of any length is split into chunks that fit into the ring, so a link's shared memory never grows.
 * Invariant 2: each end closes a channel exactly once, and the channel number is reused only after both ends have
 *              closed it. Late data therefore never reaches a later channel with the same number.
 */
import Denque from 'denque';
import { RING_MAX_KIND, RingReader, RingWriter } from '../../../native-free-shm/sync/ring.ts';

export interface ChannelListener {
  /** Called with the channel's next bytes, buf[start, end). They are valid only during the call. */
  onBytes(buf: Buffer, start: number, end: number): void;
  /** Called when a `send` that returned false has been completely written to the ring. `bytes` is its total length. */
  onSent(bytes: number): void;
  /** Called after the last bytes if the other end has called `halfClose`. */
  onHalfClosed?(): void;
  /** Called once if the other end closes the channel first, or the link ends. */
  onClosed(): void;
}

export interface Channel {
  readonly number: number;
  /** Null once this end has closed the channel. */
  listener: ChannelListener | null;
}

export interface ChannelsDeps {
  input: SharedArrayBuffer;
  output: SharedArrayBuffer;
  /** Wakes the other end. */
  bell: { ring(): void };
  /** Called when the other end opens a channel. Must set the channel's listener or close the channel. */
  accept(channel: Channel): void;
}

interface Unsent {
  readonly channel: Channel;
  readonly buf: Buffer;
  readonly bytes: number;
  start: number;
  readonly end: number;
}

const NO_BYTES = Buffer.alloc(0);
/** The maximum number of chunks that one `poll` reads, so that a busy link cannot starve the thread's other work. */
const CHUNKS_PER_POLL = 256;
const NOT_ACCEPTED: ChannelListener = { onBytes() {}, onSent() {}, onClosed() {} };
/** The reserved channel for half-closes. Each payload is the 16-bit number of the channel that is half-closed. */
const HALF_CLOSES: Channel = { number: RING_MAX_KIND, listener: NOT_ACCEPTED };

/**
 * One end of a link, used by a single thread. Incoming data is delivered, and queued output is sent, only by `poll`.
 */
export class Channels {
  private readonly deps: ChannelsDeps;
  private readonly reader: RingReader;
  private readonly writer: RingWriter;
  private readonly channels = new Map<number, Channel>();
  private readonly unsent = new Denque<Unsent>();
  private nextNumber = 0;
  private hasEnded = false;

  constructor(deps: ChannelsDeps) {
    this.deps = deps;
    this.reader = new RingReader(deps.input, deps.bell, 0);
    this.writer = new RingWriter(deps.output, deps.bell, 0);
  }

  /** Opens a channel. Only one of the two ends may do so. Returns null if all numbers are in use. */
  open(listener: ChannelListener): Channel | null {
    if (this.channels.size >= RING_MAX_KIND) return null;
    while (this.channels.has(this.nextNumber)) this.nextNumber = (this.nextNumber + 1) % RING_MAX_KIND;
    return this.add(this.nextNumber, listener);
  }

  /**
   * Sends buf[start, end). Returns false if some bytes were queued because the ring is full. The caller must then leave
   * the buffer unchanged until `onSent` is called.
   */
  send(channel: Channel, buf: Buffer, start: number, end: number): boolean {
    if (channel.listener === null || start === end) return true;
    const next = this.unsent.isEmpty() ? this.write(channel, buf, start, end) : start;
    this.writer.publish();
    if (next < end) this.unsent.push({ channel, buf, bytes: end - start, start: next, end });
    return next === end;
  }

  /** Tells the other end that no bytes follow those already passed to `send`. The channel still receives data. */
  halfClose(channel: Channel): void {
    if (channel.listener === null) return;
    const payload = Buffer.alloc(2);
    this.send(HALF_CLOSES, payload, 0, payload.writeUInt16LE(channel.number));
  }

  /** Closes a channel and discards its unsent data. Its listener is not called again. */
  close(channel: Channel): void {
    if (channel.listener === null) return;
    channel.listener = null;
    if (this.hasEnded) return;
    if (this.unsent.isEmpty() && this.writer.tryWrite(channel.number, NO_BYTES, 0, 0)) this.writer.publish();
    else this.unsent.push({ channel, buf: NO_BYTES, bytes: 0, start: 0, end: 0 });
  }

  /** Delivers incoming data to the listeners, and sends queued output. Returns true if more input may be pending. */
  poll(): boolean {
    const pieces = this.reader.drain(this.onChunk, CHUNKS_PER_POLL);
    if (!this.unsent.isEmpty()) this.sendUnsent();
    return pieces === CHUNKS_PER_POLL;
  }

  /** Closes all channels and notifies their listeners. Call it when the other end has terminated. */
  end(): void {
    this.hasEnded = true;
    this.unsent.clear();
    for (const channel of this.channels.values()) this.onClosedByOther(channel);
  }

  private add(number: number, listener: ChannelListener): Channel {
    const channel = { number, listener };
    this.channels.set(number, channel);
    return channel;
  }

  private readonly onChunk = (number: number, buf: Buffer, start: number, end: number): void => {
    if (number === HALF_CLOSES.number) return this.channels.get(buf.readUInt16LE(start))?.listener?.onHalfClosed?.();
    let channel = this.channels.get(number);
    if (channel === undefined) this.deps.accept((channel = this.add(number, NOT_ACCEPTED)));
    if (start === end) this.onClosedByOther(channel);
    else channel.listener?.onBytes(buf, start, end);
  };

  private onClosedByOther(channel: Channel): void {
    const { listener } = channel;
    this.close(channel);
    this.channels.delete(channel.number);
    listener?.onClosed();
  }

  /** Writes as much of buf[start, end) as fits into the ring. Returns the offset of the first unwritten byte. */
  private write({ number }: Channel, buf: Buffer, start: number, end: number): number {
    const { writer } = this;
    let pos = start;
    while (pos < end) {
      const pieceEnd = Math.min(end, pos + writer.maxWholeBytes);
      if (!writer.tryWrite(number, buf, pos, pieceEnd)) break;
      pos = pieceEnd;
    }
    return pos;
  }

  private sendUnsent(): void {
    const { unsent, writer } = this;
    for (let first = unsent.peekFront(); first !== undefined; first = unsent.peekFront()) {
      const { channel, buf, bytes, end } = first;
      if (bytes === 0 && !writer.tryWrite(channel.number, NO_BYTES, 0, 0)) break;
      if (channel.listener !== null && (first.start = this.write(channel, buf, first.start, end)) < end) break;
      unsent.shift();
      channel.listener?.onSent(bytes);
    }
    writer.publish();
  }
}
