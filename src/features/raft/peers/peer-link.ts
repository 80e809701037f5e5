/**
 * Carries the Raft messages of all regions between two nodes, in both directions.
 *
 * Log entries are sent in order. If they are large or the network is slow, they are queued here and sent in fragments.
 * All other messages bypass that queue, so even a gigabyte-sized log entry does not cause an election.
 */
import Denque from 'denque';
import { newPooledBuffer, requireMemory } from '../../../../native-free-shm/available-memory.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { Append, Message, NodeId } from '../core/raft-types.ts';
import { BadMessageError, decodeMessage, encodeMessage, regionOfMessage } from '../message-codec.ts';
import { FRAME, type FrameSocket } from './frame-socket.ts';

/**
 * If more bytes than this are queued, further log entries are dropped. The leader detects the gap with its next
 * heartbeat.
 */
const MAX_WAITING_BYTES = 64 * 2 ** 20;
const LENGTH_BYTES = 6;
const TAG_BYTES = 6;
export const INCARNATION_BYTES = 8;

export type Deliver = (region: number, message: Message) => void;

interface WaitingFrame {
  readonly region: number;
  readonly type: number;
  readonly parts: Uint8Array[];
  bytes: number;
}

/** Returns the message as a heartbeat with previous index 0, which matches any log. */
export function heartbeatOf(message: Append): Append {
  return { ...message, entries: [], previousIndex: 0, previousTerm: 0 };
}

/** Yields the frames of a long message. */
function* fragmentMessage(region: number, parts: Uint8Array[], bytes: number): Generator<WaitingFrame> {
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUIntLE(bytes, 0, LENGTH_BYTES);
  yield { region, type: FRAME.long, parts: [length], bytes: LENGTH_BYTES };
  let piece: WaitingFrame = { region, type: FRAME.piece, parts: [], bytes: 0 };
  for (const part of parts) {
    for (let at = 0; at < part.length;) {
      const some = part.subarray(at, at + FEATURE_THRESHOLDS.raftFragmentBytes - piece.bytes);
      at += some.length;
      piece.parts.push(some);
      if ((piece.bytes += some.length) < FEATURE_THRESHOLDS.raftFragmentBytes) continue;
      yield piece;
      piece = { ...piece, parts: [], bytes: 0 };
    }
  }
  if (piece.bytes > 0) yield piece;
}

/**
 * A link over a socket whose handshake is complete. Delivers messages once `listen` is called. Drops log entries while
 * more than 64 MiB are queued.
 */
export class PeerLink {
  readonly frames: FrameSocket;
  /** The incarnation of the other side, or null until that frame has arrived. */
  peerIncarnation: string | null = null;
  private readonly peer: NodeId;
  private readonly deliver: Deliver;
  private readonly waiting = new Denque<WaitingFrame>();
  private waitingBytes = 0;
  /** The buffer of the long message that is arriving. */
  private long: Buffer | null = null;
  private longBytes = 0;

  constructor(frames: FrameSocket, peer: NodeId, deliver: Deliver) {
    this.frames = frames;
    this.peer = peer;
    this.deliver = deliver;
  }

  listen(onFatalTag?: (tag: number) => void): void {
    this.frames.follow((type, body) => {
      if (type === FRAME.fatal && body.length === TAG_BYTES) onFatalTag?.(body.readUIntLE(0, TAG_BYTES));
      else if (type === FRAME.incarnation && body.length === INCARNATION_BYTES)
        this.peerIncarnation = body.toString('hex');
      else this.receive(type, body);
    });
  }

  /** `incarnation` has INCARNATION_BYTES in hexadecimal. */
  sendIncarnation(incarnation: string): void {
    this.frames.send(FRAME.incarnation, [Buffer.from(incarnation, 'hex')], INCARNATION_BYTES);
  }

  sendFatalTag(tag: number): void {
    const body = Buffer.alloc(TAG_BYTES);
    this.frames.send(FRAME.fatal, [body], body.writeUIntLE(tag, 0, TAG_BYTES));
  }

  send(region: number, message: Message): void {
    const { frames, waiting } = this;
    const hasEntries = message.kind === 'append' && message.entries.length > 0;
    // A heartbeat must not refer to a queued log entry that it overtakes, or the follower would request that log entry
    // again.
    if (message.kind === 'append' && !hasEntries && waiting.toArray().some((frame) => frame.region === region))
      message = heartbeatOf(message);
    const parts = encodeMessage(region, message);
    let bytes = 0;
    for (const part of parts) bytes += part.length;
    const wasIdle = waiting.length === 0;
    if (!hasEntries || (wasIdle && bytes <= FEATURE_THRESHOLDS.raftFragmentBytes && !frames.socket.writableNeedDrain))
      return frames.send(FRAME.message, parts, bytes);
    // Send a separate heartbeat now: the leader counts this message as a heartbeat, but it may take long to arrive.
    this.send(region, heartbeatOf(message as Append));
    if (this.waitingBytes > MAX_WAITING_BYTES) return;
    for (const frame of fragmentMessage(region, parts, bytes)) {
      waiting.push(frame);
      this.waitingBytes += frame.bytes;
    }
    // Defer sending until this turn has ended: a full socket buffer would delay the heartbeats sent between slices
    // (src/features/raft/long-work.ts).
    if (wasIdle) frames.host.soon(() => this.sendWaiting());
  }

  private sendWaiting(): void {
    const { frames, waiting } = this;
    for (let sent = 0; waiting.length > 0 && frames.reason === null; sent++) {
      if (frames.socket.writableNeedDrain)
        return void frames.socket.once('drain', () => frames.host.soon(() => this.sendWaiting()));
      if (sent === FEATURE_THRESHOLDS.raftBurstFragments) return void frames.host.soon(() => this.sendWaiting());
      const { type, parts, bytes } = waiting.shift()!;
      this.waitingBytes -= bytes;
      frames.send(type, parts, bytes);
    }
  }

  private receive(type: number, body: Buffer): void {
    const { long } = this;
    if (type === FRAME.message) return this.decode(body);
    if (type === FRAME.long && body.length === LENGTH_BYTES) return this.expectLong(body.readUIntLE(0, LENGTH_BYTES));
    if (type !== FRAME.piece || long === null || this.longBytes + body.length > long.length)
      throw new BadMessageError('a frame has an unexpected type');
    long.set(body, this.longBytes);
    if ((this.longBytes += body.length) < long.length) return;
    this.long = null;
    this.decode(long);
  }

  private expectLong(bytes: number): void {
    try {
      // Require twice the size, because applying the log entries needs a second copy, whose allocation must not fail.
      requireMemory(2 * bytes);
      this.long = newPooledBuffer(bytes);
      this.longBytes = 0;
    } catch {
      throw new BadMessageError(`there is no memory for a message of ${bytes} bytes`);
    }
  }

  private decode(bytes: Buffer): void {
    const message = decodeMessage(bytes);
    if (message.from !== this.peer) throw new BadMessageError('a message names another sender');
    this.deliver(regionOfMessage(bytes), message);
  }
}
