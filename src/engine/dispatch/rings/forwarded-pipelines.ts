/**
 * Pipelines with `cross-shard ring`. A client is parked once for a *trip* of up to MAX_TRIP_COMMANDS commands, which go
 * to the owners of their shards run by run. The runs that all clients have ready for a shard travel as one message.
 *
 *   client a   SET →1   SET →1 | SET →0 | SET →1          to the owner of 1:  a a b
 *   client b   SET →1 | SET →0   SET →0                   to the owner of 0:  a b b      and so on
 *
 * Invariant 1: a trip has one run under way, so its commands run in their order.
 * Invariant 2: the connection keeps the input of a trip. When the trip ends, it gets the replies, and drops the
 *              commands that have run. So a trip may end after any command.
 */
import { copyByView, LastView, MAX_VIEW_COPY } from '../../../../native-free-shm/bytes.ts';
import { replyEnd } from '../../../resp/reply-end.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { RequestReader } from '../../../resp/request-reader.ts';
import type { Command } from '../../api/command.ts';
import type { Session } from '../../api/session/session.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { PipelineHost } from '../pipeline-batch.ts';
import { MAX_COMMANDS, PipelineReader } from '../pipeline-reader.ts';
import { HEAD } from '../replies/batch-effects.ts';
import { ForwardedRuns, type ForwardedRunsDeps, MAX_RUN_REPLY_BYTES } from './forwarded-runs.ts';
import { MESSAGE } from './ring-messages.ts';
import type { RingTransport } from './ring-transport.ts';
import { MAX_FRAME_BYTES, RESULT, RESULT_BYTES, RESULT_FLAG, RunsMessage } from './run-messages.ts';

const MAX_TRIP_COMMANDS = 128;
const KEPT_REPLY_BYTES = 16 * 1024;
const MAX_SPARE_TRIPS = 64;
/** The position of a shard that no reply shows. */
const UNTOUCHED = -1;

export interface ForwardedPipelinesDeps extends ForwardedRunsDeps {
  transport: RingTransport;
  host: PipelineHost;
  /** The worker that owns each shard. */
  ownerOf: Int32Array;
}

/** The commands of one client that are under way. The object is used again, because its buffers are slow to make. */
class Trip {
  session!: Session;
  /** The state that has admitted its commands. */
  stateBits = 0;
  /** Each of the first `count` commands, its shard, and the offset in `frames` at which it ends. */
  readonly commands: Command[] = [];
  readonly shards = new Int32Array(MAX_TRIP_COMMANDS);
  readonly ends = new Int32Array(MAX_TRIP_COMMANDS);
  count = 0;
  readonly frames = Buffer.allocUnsafeSlow(MAX_FRAME_BYTES);
  readonly framesView = new DataView(this.frames.buffer);
  /** The run that is under way has the indexes `next` to `runEnd` - 1. */
  next = 0;
  runEnd = 0;
  readonly replies = new ReplyWriter(KEPT_REPLY_BYTES);
  private readonly repliesView = new DataView(this.replies.buf.buffer);
  /** The journal position that its replies show, for each shard. */
  readonly shown: Float64Array;
  wrote = false;

  constructor(shards: number) {
    this.shown = new Float64Array(shards);
  }

  begin(session: Session, stateBits: number): void {
    this.session = session;
    this.stateBits = stateBits;
    this.count = this.next = this.runEnd = 0;
    this.replies.rewind(0);
    this.shown.fill(UNTOUCHED);
    this.wrote = false;
  }

  /** The length of the commands that have run. */
  get ranBytes(): number {
    return this.next === 0 ? 0 : this.ends[this.next - 1];
  }

  /** Adds the replies buf[start, start + length). `view` is a view of `buf`. */
  addReplies(buf: Buffer, view: DataView, start: number, length: number): void {
    const { replies } = this;
    if (length > MAX_VIEW_COPY || !this.isReusable || replies.pos + length > KEPT_REPLY_BYTES)
      return replies.raw(buf, start, start + length);
    copyByView(this.repliesView, replies.pos, view, start, length);
    replies.pos += length;
  }

  /** False once the replies have outgrown their first buffer. */
  get isReusable(): boolean {
    return this.replies.buf.length === KEPT_REPLY_BYTES;
  }
}

/** The part of one worker: it sends its clients on trips, and runs what the others send. */
export class ForwardedPipelines {
  private readonly deps: ForwardedPipelinesDeps;
  private readonly runs: ForwardedRuns;
  private readonly reader = new RequestReader();
  private readonly pipeline: PipelineReader;
  private readonly views = new LastView();
  /** The trips by their numbers. */
  private readonly trips: (Trip | null)[] = [];
  private readonly freeNumbers: number[] = [];
  private readonly spare: Trip[] = [];
  /** The message that is being gathered for each shard, and the shards whose message is not empty. */
  private readonly messages: RunsMessage[] = [];
  private readonly gathering: number[] = [];
  /** The messages for the shards of this worker. */
  private readonly own: Buffer[] = [];
  /** The clients whose last trip has met a command that must go alone. */
  private readonly stopped = new WeakSet<Session>();

  constructor(deps: ForwardedPipelinesDeps) {
    this.deps = deps;
    this.runs = new ForwardedRuns(deps);
    this.pipeline = new PipelineReader(deps.executor);
    this.pipeline.prefetches = false;
  }

  /** No trip is under way. */
  get isEmpty(): boolean {
    return this.freeNumbers.length === this.trips.length;
  }

  /**
   * Begins a trip with the commands of buf[start, end), if the first is for another worker and at least two may run in
   * holds. After true the session is parked, and the connection must keep all this input.
   */
  begin(session: Session, buf: Buffer, start: number, end: number): boolean {
    const { pipelineBatch, facts, host, executor } = this.deps;
    const bits = facts.stateBits();
    if (this.stopped.delete(session) || !pipelineBatch.admits(session, bits) || !host.admitsHold()) return false;
    const trip = this.spare.pop() ?? new Trip(executor.ctx.shards);
    trip.begin(session, bits);
    this.addCommands(trip, buf, start, Math.min(end, start + MAX_FRAME_BYTES));
    if (trip.count < 2) {
      this.spare.push(trip);
      return false;
    }
    buf.copy(trip.frames, 0, start, start + trip.ends[trip.count - 1]);
    const number = this.freeNumbers.pop() ?? this.trips.length;
    this.trips[number] = trip;
    session.park();
    this.addRun(number, trip);
    return true;
  }

  private addCommands(trip: Trip, buf: Buffer, start: number, end: number): void {
    const { reader, pipeline } = this;
    const { session } = trip;
    for (let pos = start; pos < end && trip.count < MAX_TRIP_COMMANDS; pos = pipeline.ends[pipeline.count - 1]) {
      if (pipeline.read(reader, buf, pos, end, session.db) < 0) return reader.forget();
      pipeline.locateOnly();
      const qualified = this.deps.pipelineBatch.qualifiedEnd(session, pipeline, 0, trip.stateBits);
      for (let i = 0; i < pipeline.count; i++) {
        if (i === qualified || trip.count === MAX_TRIP_COMMANDS) return;
        trip.commands[trip.count] = pipeline.commands[i]!;
        trip.shards[trip.count] = pipeline.args[i].keyShard;
        trip.ends[trip.count++] = pipeline.ends[i] - start;
      }
    }
  }

  /** Adds the next run of a trip to the message for its shard. */
  private addRun(number: number, trip: Trip): void {
    const { shards, next, ranBytes } = trip;
    const shard = shards[next];
    let end = next + 1;
    while (end < trip.count && shards[end] === shard && end - next < MAX_COMMANDS) end++;
    trip.runEnd = end;
    const message = (this.messages[shard] ??= new RunsMessage());
    if (message.isEmpty) this.gathering.push(shard);
    else if (!message.hasCapacity(end - next, trip.ends[end - 1] - ranBytes)) this.send(shard);
    message.add(number, trip.session, trip.stateBits, end - next, trip.framesView, ranBytes, trip.ends[end - 1]);
  }

  private send(shard: number): void {
    const { transport, ownerOf } = this.deps;
    const message = this.messages[shard].take();
    const owner = ownerOf[shard];
    if (owner === transport.worker) this.own.push(message);
    else transport.send(owner, MESSAGE.runs, message);
  }

  /** Sends the runs so far. Returns true if some are for this worker, which must then call `runOwn` soon. */
  flush(): boolean {
    while (this.gathering.length > 0) this.send(this.gathering.pop()!);
    return this.own.length > 0;
  }

  /** Runs what the trips have ready for the shards of this worker. No batch may be running. */
  runOwn(): void {
    if (!this.flush()) return;
    this.deps.transport.publish();
    for (const message of this.own.splice(0)) {
      const results = this.runs.run(message, 0, message.length);
      this.onResults(results, 0, results.length, false);
    }
  }

  /** Handles a RUNS message of the worker `sender`. */
  onRuns(buf: Buffer, start: number, end: number, sender: number): void {
    this.deps.transport.send(sender, MESSAGE.results, this.runs.run(buf, start, end));
    this.deps.transport.publish();
  }

  /** Handles a RESULTS message. Each trip goes on with its next run, or ends. */
  onResults(buf: Buffer, start: number, end: number, isForwarded = true): void {
    const view = this.views.of(buf);
    for (let at = start; at < end; ) {
      const number = view.getInt32(at + RESULT.trip, true);
      const commands = view.getInt32(at + RESULT.commands, true);
      const flags = view.getInt32(at + RESULT.flags, true);
      const replyBytes = view.getInt32(at + RESULT.replyBytes, true);
      const trip = this.trips[number]!;
      if (isForwarded) this.deps.counters[COUNTER.forwardedCommands] += commands;
      if (commands > 0) this.recordRun(trip, commands, flags, view.getFloat64(at + RESULT.position, true));
      at += RESULT_BYTES;
      trip.addReplies(buf, view, at, replyBytes);
      at += replyBytes;
      if ((flags & RESULT_FLAG.cut) !== 0) trip.session.peer?.closeOverOutput();
      if (this.goesOn(trip)) this.addRun(number, trip);
      else this.end(number, trip);
    }
  }

  private recordRun(trip: Trip, commands: number, flags: number, position: number): void {
    const { session, shown } = trip;
    const shard = trip.shards[trip.next];
    if ((flags & RESULT_FLAG.wide) !== 0) shown.fill(HEAD);
    shown[shard] = Math.max(shown[shard], position);
    trip.wrote ||= (flags & RESULT_FLAG.wrote) !== 0;
    trip.next += commands;
    session.newCommands += commands;
    session.lastCommand = trip.commands[trip.next - 1].id;
    this.deps.host.countUse(session, shard, commands);
  }

  private goesOn({ session, next, runEnd, count, replies }: Trip): boolean {
    if (session.peer === null || this.deps.server.clients.killWanted(session.record)) return false;
    return next === runEnd && next < count && replies.pos <= MAX_RUN_REPLY_BYTES;
  }

  private end(number: number, trip: Trip): void {
    this.trips[number] = null;
    this.freeNumbers.push(number);
    this.answer(trip);
    if (trip.isReusable && this.spare.length < MAX_SPARE_TRIPS) this.spare.push(trip);
  }

  /** Gives the client its replies as if its commands had run here. */
  private answer(trip: Trip): void {
    const { session, replies, shown } = trip;
    const { executor, reply } = this.deps;
    if (session.peer === null) return;
    if (replies.isCut) return session.peer.closeOverOutput();
    if (trip.next < trip.runEnd) this.stopped.add(session);
    for (let shard = 0; shard < shown.length; shard++)
      if (shown[shard] !== UNTOUCHED) executor.batch.touch(shard, shown[shard]);
    for (let i = 0, at = 0; trip.wrote && i < trip.next; i++, at = replyEnd(replies.buf, at))
      executor.batch.markWrite(trip.commands[i], reply.pos + at);
    session.peer.complete(replies.buf.subarray(0, replies.pos), trip.ranBytes);
  }
}
