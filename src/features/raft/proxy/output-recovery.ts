/**
 * Completes the replies that a deposed leader was holding for one of its own clients. The outputs stay in the outbox
 * meanwhile, and the client's later commands wait.
 *
 *   wait for the outcome of the writes ──► keep the committed replies, resend the other requests ──► release the outputs
 *
 * A resent blocking command may wait for ever, so the replies before it are released first.
 */
import type { Session } from '../../../engine/api/session/session.ts';
import { resumedAfter, timeoutIndex } from '../../../engine/api/spec/blocking-timeout.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import type { Args } from '../../../resp/args.ts';
import { type HeldOutput, type OutputSink, replaceHeld } from '../../../server/net/outbox.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { MARK_WORDS, READ, UNKNOWN_OUTCOME, WIDE_WRITE } from '../data/data-replies.ts';
import { isDataReply, type QuorumWaits, replaceReplies, TRY_AGAIN } from '../data/quorum-waits.ts';
import { FATAL_REQUEST, isReportedFatal, tagOfSession } from '../failover/fatal-requests.ts';
import type { KeptRequest } from '../failover/request-ring.ts';
import { endedOutages, hasOutageSince, leaderOf, openRegions } from '../group-view.ts';
import { raftClient } from '../raft-client.ts';
import { MODE } from '../raft-memory.ts';
import { firstSlot } from './command-regions.ts';
import { CHANGES, mayForwardInTransaction, ROUTE, routeOf } from './command-routes.ts';
import { LastIdQuery } from './last-id-query.ts';
import type { LeaderRequests } from './leader-requests.ts';
import type { Call, RequestWriter } from './request-writer.ts';
import { ALL_REGIONS, type Outcome, ResendRule } from './unanswered-requests.ts';
import { leaderWaitMs } from './wait-limits.ts';

const FATAL_REPLY = Buffer.from(`-${FATAL_REQUEST}\r\n`);
const POLL_MS = 10;
/** Positions that are never committed, so that the outbox keeps holding an output. */
const NEVER_COMMITTED = [0, Number.POSITIVE_INFINITY];

export interface OutputRecoveryDeps {
  readonly worker: WorkerThread;
  readonly session: Session;
  readonly sink: OutputSink;
  readonly waits: QuorumWaits;
  /** `continue` must call `advance`. */
  readonly client: { readonly requests: LeaderRequests; readonly writer: RequestWriter; continue(): void };
}

interface LostOutput {
  /** See `replaceReplies`. */
  readonly isCommitted: boolean;
  /** The new replies, by the index of their mark. Null until the outcomes have been decided. */
  replies: Map<number, Buffer> | null;
  /** Where the part that has not been released begins, in `ledgerEntries` and in `bytes`. */
  rest: { readonly index: number; readonly offset: number };
}

/** A reply in a held output. */
interface Mark {
  readonly output: HeldOutput;
  readonly index: number;
  readonly region: number;
  readonly outcome: Outcome;
}

/** Recovers the lost outputs of one connection. */
export class OutputRecovery {
  /** True once it is clear that the leader change is no planned transfer. A disconnect then cancels all requests. */
  hasLostLeader = false;
  private readonly outagesBefore: number;
  private readonly deps: OutputRecoveryDeps;
  private readonly lost = new Map<HeldOutput, LostOutput>();
  private readonly deadlineMs: number;
  /** The requests that must be resent, newest first. */
  private readonly resends: Mark[] = [];
  /** The resent requests that have no reply yet. */
  private readonly resent = new Set<Mark>();
  /** True once a write could not be resent. Later requests fail too, so that the client can retry them in order. */
  private hasFailedWrite = false;
  private isPolling = false;

  constructor(deps: OutputRecoveryDeps) {
    this.deps = deps;
    this.outagesBefore = endedOutages(deps.worker.server.features.raft!);
    this.deadlineMs = deps.worker.server.uptimeMs() + leaderWaitMs(deps.session);
  }

  /** Takes over a lost output, unless it has been added before. */
  add(output: HeldOutput): void {
    if (this.lost.has(output)) return;
    const isCommitted = this.deps.waits.areCommitted(output.positions);
    this.lost.set(output, { isCommitted, replies: null, rest: { index: 0, offset: 0 } });
    output.positions = NEVER_COMMITTED;
    this.pollLater();
  }

  /** Does what can be done now. Returns true once all outputs have been released. Must not run during a quantum. */
  advance(): boolean {
    const { worker, sink, client } = this.deps;
    if (this.isAbandoned()) return this.disconnect();
    const isLate = worker.server.uptimeMs() > this.deadlineMs;
    if (this.resent.size > 0 && client.requests.queue.count > 0) return false;
    // Requests are discarded without a reply only after the client's input has ended.
    if (this.resent.size > 0) return this.disconnect();
    if (this.lost.values().some(({ replies }) => replies === null) && !this.decide(isLate)) return this.pollLater();
    if (!this.resendNext(isLate)) this.pollLater();
    else if (this.resent.size === 0 && !sink.closed) for (const output of this.lost.keys()) this.complete(output);
    // A release visits all waiting clients, so a poll that has completed nothing must not cause one.
    if (this.lost.size === 0 || sink.heldOutputs[0]?.positions.length === 0) worker.outbox.release();
    return this.lost.size === 0;
  }

  /** Gives a lost output its final replies, and lets the outbox send it. */
  private complete(output: HeldOutput): void {
    replaceHeld(this.deps.sink, output, this.takeReplies(output, output.ledgerEntries.length, output.bytes.length));
    this.lost.delete(output);
  }

  /** Returns the held outputs that precede the output of a mark. */
  private outputsBefore({ output }: Mark): HeldOutput[] {
    const { heldOutputs } = this.deps.sink;
    return heldOutputs.slice(0, heldOutputs.indexOf(output));
  }

  /** Lets the outbox send all replies before a mark. They must be in lost outputs, and be final. */
  private completeBefore(mark: Mark): void {
    const { sink } = this.deps;
    const { output, index } = mark;
    const earlier = this.outputsBefore(mark);
    for (const one of earlier) this.complete(one);
    const bytes = this.takeReplies(output, index, output.ledgerEntries[index] - output.start);
    if (bytes.length === 0) return;
    const prefix = { ...output, bytes: Buffer.alloc(0) };
    sink.heldOutputs.splice(earlier.length, 0, prefix);
    replaceHeld(sink, prefix, bytes);
  }

  /** Returns the final bytes of a lost output from the previous call up to `index` and `offset`. See `rest`. */
  private takeReplies(output: HeldOutput, index: number, offset: number): Buffer {
    const lost = this.lost.get(output)!;
    const { isCommitted, replies, rest } = lost;
    const part = {
      ...output,
      bytes: output.bytes.subarray(rest.offset, offset),
      start: output.start + rest.offset,
      ledgerEntries: output.ledgerEntries.slice(rest.index, index),
    };
    lost.rest = { index, offset };
    return replaceReplies(part, isCommitted, (mark) => replies!.get(rest.index + mark) ?? null);
  }

  /** Updates `hasLostLeader`, and returns true if that is set and the client has left. */
  private isAbandoned(): boolean {
    const { worker, session } = this.deps;
    if (!this.hasLostLeader) {
      const hasUncommitted = this.lost.values().some(({ isCommitted }) => !isCommitted);
      this.hasLostLeader = hasUncommitted || hasOutageSince(worker.server.features.raft!, this.outagesBefore);
      if (this.hasLostLeader) session.peer?.waits();
    }
    return this.hasLostLeader && session.peer?.inputEnded === true;
  }

  private pollLater(): false {
    const { worker, client } = this.deps;
    if (this.isPolling) return false;
    this.isPolling = true;
    worker.host.after(POLL_MS, () => {
      this.isPolling = false;
      client.continue();
    });
    return false;
  }

  private disconnect(): false {
    this.deps.sink.close();
    return false;
  }

  /** Returns the replies of all held outputs. Even an output that is not lost may contain a later write. */
  private *marks(): Generator<Mark> {
    const { sink, waits, worker } = this.deps;
    const { regionOfShard } = worker.server.features.raft!;
    for (const output of sink.heldOutputs) {
      for (let index = 0; index < output.ledgerEntries.length; index += MARK_WORDS) {
        if (!isDataReply(output, index)) continue;
        const [, shard, position] = output.ledgerEntries.slice(index, index + MARK_WORDS);
        if (shard === READ) {
          const outcome = this.mayHaveUnloggedEffect({ output, index }) ? 'unknown' : 'read';
          yield { output, index, region: regionOfShard[position], outcome };
        } else if (shard === WIDE_WRITE) yield { output, index, region: ALL_REGIONS, outcome: 'unknown' };
        else
          yield {
            output,
            index,
            region: regionOfShard[shard],
            outcome: waits.replies.deposals.outcomeOf(shard, position),
          };
      }
    }
  }

  /**
   * Returns true if a request without records may have changed a key with the durability rule `none`. A deposal
   * discards such keys, but with several regions this node may still lead the request's region.
   */
  private mayHaveUnloggedEffect(mark: Pick<Mark, 'output' | 'index'>): boolean {
    const { server, commands, executor } = this.deps.worker;
    if (server.features.raft!.count === 1 || executor.ctx.rules?.hasNone !== true) return false;
    const mayWrite = (args: Args): boolean => (commands.lookup(args)!.flagBits & CHANGES) !== 0;
    return this.requestOf(mark)?.commands.some(mayWrite) ?? true;
  }

  /** Decides for each lost reply whether it stays, fails or is replaced. Returns false if it is too early for that. */
  private decide(isLate: boolean): boolean {
    const raft = this.deps.worker.server.features.raft!;
    // Further outputs can be lost until all workers have handled the deposal.
    if (openRegions(raft).some(({ mode }) => mode === MODE.deposed)) return false;
    if (!isLate && this.marks().some(({ outcome }) => outcome === 'pending')) return false;
    this.addLaterOutputs();
    const undecided = new Set(this.lost.keys().filter((output) => this.lost.get(output)!.replies === null));
    for (const output of undecided) this.lost.get(output)!.replies = new Map();
    const rule = new ResendRule();
    const resends: Mark[] = [];
    for (const mark of [...this.marks()].reverse()) {
      const { outcome, region, output } = mark;
      const isWideRead = outcome === 'read' && undecided.has(output) && !this.readsOneRegion(mark);
      const fate = rule.judge(outcome, isWideRead ? ALL_REGIONS : region, outcome !== 'read');
      if (!undecided.has(output)) continue;
      if (fate === 'keep') this.deps.worker.counters[COUNTER.recoveredReplies]++;
      else if (fate === 'unknown') this.failUnknown(mark);
      else if (isReportedFatal(raft, tagOfSession(this.deps.session))) this.fail(mark, FATAL_REPLY);
      else if (fate === 'overtaken') this.fail(mark, TRY_AGAIN);
      else resends.push(mark);
    }
    for (const mark of resends) this.resends.push(mark);
    // The regions of a pipeline can be deposed in any order.
    const positions = new Map(this.deps.sink.heldOutputs.map((output, at) => [output, at]));
    this.resends.sort((a, b) => positions.get(b.output)! - positions.get(a.output)! || b.index - a.index);
    return true;
  }

  /**
   * Takes over the outputs that follow a request of their region which may be resent. Their reads may be confirmed
   * already, but would then have taken effect before that request.
   */
  private addLaterOutputs(): void {
    const regions = new Set<number>();
    for (const { output, region, outcome } of this.marks()) {
      if (regions.has(region)) this.add(output);
      if (this.lost.has(output) && (outcome === 'lost' || outcome === 'read')) regions.add(region);
    }
  }

  /** Returns true if a read is known to have used only the region of its mark. */
  private readsOneRegion(mark: Mark): boolean {
    const { server, commands } = this.deps.worker;
    if (server.features.raft!.count === 1) return true;
    const args = this.requestOf(mark)?.commands.at(-1);
    const command = args === undefined ? null : commands.lookup(args);
    return command?.oneKey === true && command.spec.timeout === undefined;
  }

  /** Resends the oldest requests, as far as they have one leader. Returns false if they must wait. */
  private resendNext(isLate: boolean): boolean {
    const { worker, client, session } = this.deps;
    const { requests } = client;
    const raft = worker.server.features.raft!;
    for (let mark = this.resends.at(-1); mark !== undefined && session.peer !== null; mark = this.resends.at(-1)) {
      // Nobody would receive a popped element for a client that has left, and it may have retried its write elsewhere.
      const request = session.peer.inputEnded || this.hasFailedWrite ? null : this.requestOf(mark);
      const region = request === null ? 0 : this.regionOf(request);
      const leader = leaderOf(raft, region);
      const mayBlock = request !== null && this.mayBlock(request);
      const mayFollow = !mayBlock && leader === leaderOf(raft, requests.region);
      // An earlier output of another region may still be lost, and could not be recovered behind a blocked command.
      const mayLead =
        requests.queue.count === 0 && (!mayBlock || this.outputsBefore(mark).every((one) => this.lost.has(one)));
      const isReady = leader !== null && (this.resent.size > 0 ? mayFollow : mayLead);
      if (request !== null && !isReady && (!isLate || this.resent.size > 0)) return false;
      this.resends.pop();
      if (mayBlock && isReady) this.completeBefore(mark);
      if (request !== null && isReady && this.resend(mark, request, region)) continue;
      this.fail(mark, TRY_AGAIN);
      this.hasFailedWrite ||= mark.outcome === 'lost';
    }
    return true;
  }

  private mayBlock({ commands }: KeptRequest): boolean {
    const args = commands.at(-1)!;
    return timeoutIndex(this.deps.worker.commands.lookup(args)!, args) !== 0;
  }

  /** Returns the region of the first key of a request, or 0. */
  private regionOf(request: KeptRequest): number {
    const { executor, server } = this.deps.worker;
    const slot = firstSlot(executor.router, this.callsOf(request));
    return slot < 0 ? 0 : server.features.raft!.regionOfShard[executor.ctx.shardOfSlot[slot]];
  }

  private callsOf({ commands }: KeptRequest): Call[] {
    return commands.map((args) => [this.deps.worker.commands.lookup(args)!, args]);
  }

  /** Returns false if no other node can run the request. */
  private resend(mark: Mark, request: KeptRequest, region: number): boolean {
    const { worker, client, session } = this.deps;
    const calls = this.callsOf(request);
    const [last, args] = calls.pop()!;
    // The deposal has broken the watch, so the reply to WATCH may stay, and EXEC fails.
    const isAborted = last.runsTransaction && request.hasWatch;
    if (isAborted) this.setReply(mark, Buffer.from(session.resp === 3 ? '_\r\n' : '*-1\r\n'));
    if (isAborted || routeOf(last) === ROUTE.watch) return true;
    const isPortable =
      routeOf(last) === ROUTE.data && calls.every(([one]) => mayForwardInTransaction(one, routeOf(one)));
    if (!isPortable || LastIdQuery.before(last, args) !== null) return false;
    calls.push([last, resumedAfter(last, args, worker.server.monotonicMs() - request.beganMs)]);
    worker.counters[COUNTER.resentRequests]++;
    raftClient(session).hasUsedOtherNode = true;
    this.resent.add(mark);
    try {
      client.writer.resend(calls, region, (reply) => {
        this.setReply(mark, Buffer.from(reply));
        this.resent.delete(mark);
      });
    } catch (error) {
      client.requests.closeOutOfMemory(error);
    }
    return true;
  }

  private requestOf({ output, index }: Pick<Mark, 'output' | 'index'>): KeptRequest | null {
    return this.deps.waits.replies.requests.read(this.deps.session, output.ledgerEntries[index + 3]);
  }

  /** Fails a write with UNKNOWN. If it is a blocking pop and the only held reply, closes the connection instead. */
  private failUnknown(mark: Mark): void {
    const { worker } = this.deps;
    worker.counters[COUNTER.unknownOutcomes]++;
    const request = this.marks().drop(1).next().done ? this.requestOf(mark) : null;
    if (request !== null && this.mayBlock(request)) this.disconnect();
    else this.fail(mark, UNKNOWN_OUTCOME);
  }

  private fail(mark: Mark, error: Buffer): void {
    this.deps.worker.server.errorStats.count(error, 1, error.length);
    this.setReply(mark, error);
  }

  private setReply({ output, index }: Mark, reply: Buffer): void {
    this.lost.get(output)!.replies!.set(index, reply);
  }
}
