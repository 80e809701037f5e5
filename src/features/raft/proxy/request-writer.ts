/** Turns a client's commands into requests for the leader, with the steps and REQUEST bits that they need. */
import type { Selector } from '../../../engine/acl/selector.ts';
import { databaseAfter } from '../../../engine/api/session/permission.ts';
import { REPLY_MODE } from '../../../engine/api/session/reply-mode.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { afterWaiting, timeoutIndex } from '../../../engine/api/spec/blocking-timeout.ts';
import { type CommandInfo, REACH } from '../../../engine/api/spec/command-info.ts';
import { FLAG } from '../../../engine/api/spec/spec.ts';
import { refuseInExec } from '../../../engine/dispatch/admit/rights.ts';
import type { Args } from '../../../resp/args.ts';
import { MINUS } from '../../../resp/ascii.ts';
import { hasRules, mayHaveLostLastWrite, mayRepeatWait, NOT_LEADER } from '../commands/quorum-wait.ts';
import { raftClient } from '../raft-client.ts';
import { CHANGES, ROUTE } from './command-routes.ts';
import { LastIdQuery } from './last-id-query.ts';
import type { LeaderRequests } from './leader-requests.ts';
import { STEP } from './link-protocol.ts';
import { REQUEST } from './request-queue.ts';

const WRITE_MAY_BE_LOST = Buffer.from(`-${NOT_LEADER}\r\n`);

/** A command with its arguments. */
export type Call = readonly [command: CommandInfo, args: Args];

/** Adds requests to one client's LeaderRequests. The methods throw if an allocation fails. */
export class RequestWriter {
  /** True if the next request must first end the WATCH on the leader. */
  owesUnwatch = false;
  private readonly session: Session;
  private readonly requests: LeaderRequests;
  /** The ACL rights sent with the last script, or null if the user was unrestricted for all scripts so far. */
  private rights: { readonly selectors: readonly Selector[]; readonly text: string } | null = null;

  constructor(session: Session, requests: LeaderRequests) {
    this.session = session;
    this.requests = requests;
  }

  /** Forwards a command to the leader of a region. */
  send(command: CommandInfo, route: number, args: Args, region: number): void {
    const { session, requests } = this;
    const query = LastIdQuery.before(command, args);
    const caching = session.tracking?.caching ?? null;
    let bits = session.onceNumber === 0 ? 0 : REQUEST.once;
    if (session.replyMode !== REPLY_MODE.on) bits |= REQUEST.silent;
    if (session.replyMode === REPLY_MODE.skipping) session.replyMode = REPLY_MODE.on;
    this.writeSteps(command);
    if (command.runsTransaction) this.sendTransaction(args, bits, region);
    else if (query !== null) this.sendAfterQuery(command, query, bits, region, caching);
    else if (route === ROUTE.lastWrite && hasRules(session))
      this.sendWait(bits | this.writeCall(command, args), region);
    else requests.add(bits | this.writeCall(command, args), region);
    if (route === ROUTE.watch && requests.watch === 'none') requests.watch = 'open';
    if (route === ROUTE.snapshot || (command.runsTransaction && requests.snapshot === 'open'))
      this.askForSnapshot(region);
  }

  /**
   * Forwards a request that had no effect when this node ran it as leader: a command, or queued commands and their
   * EXEC. `onReply` receives the reply instead of the client.
   */
  resend(calls: readonly Call[], region: number, onReply: (reply: Buffer) => void): void {
    const [last, args] = calls.at(-1)!;
    if (calls.some(([{ isScript }]) => isScript)) this.writeRights();
    const bits = last.runsTransaction
      ? this.writeTransaction(calls.slice(0, -1), args).bits
      : this.writeCall(last, args);
    this.requests.add(bits | REQUEST.silent, region, { queued: calls.length - 1, onReply });
  }

  /** Forwards a LastIdQuery, and its command once it has been answered. `caching` is the CLIENT CACHING choice. */
  private sendAfterQuery(
    command: CommandInfo,
    query: LastIdQuery,
    bits: number,
    region: number,
    caching: boolean | null,
  ): void {
    const { requests, session } = this;
    // A timeout starts after the previous reply.
    const beganMs = requests.queue.count === 0 ? session.server.uptimeMs() : Number.POSITIVE_INFINITY;
    const onReply = (reply: Buffer): void => {
      if (reply[0] === MINUS && (bits & REQUEST.silent) === 0) requests.deliver(reply, 0, reply.length);
      // The command would block, so a disconnect cancels the command.
      if (reply[0] === MINUS || requests.hasInputEnded) return;
      const args = afterWaiting(command, query.resolve(reply), Math.max(session.server.uptimeMs() - beganMs, 0));
      this.writeCaching(caching);
      requests.add(bits | this.writeCall(command, args), region);
    };
    requests.add(bits | this.writeCall(command, query.args) | REQUEST.silent, region, { onReply });
  }

  /**
   * Completes the request of a WAIT or WAITAOF under a durability rule, and checks its reply. The request may reach a
   * later leader than the last write did, and that leader cannot know whether it has the write.
   */
  private sendWait(bits: number, region: number): void {
    const { requests, session } = this;
    const { lastWriteRegion, lastWriteTerm } = raftClient(session);
    const onReply = (reply: Buffer): void => {
      if ((bits & REQUEST.silent) !== 0) return;
      const mayBeLost = reply[0] !== MINUS && mayHaveLostLastWrite(session, { lastWriteRegion, lastWriteTerm });
      const answer = mayBeLost ? WRITE_MAY_BE_LOST : reply;
      if (mayBeLost) session.server.errorStats.count(answer, 1, answer.length);
      requests.deliver(answer, 0, answer.length);
    };
    requests.add(bits | REQUEST.silent, region, { onReply });
  }

  /** Asks the leader whether the client has a snapshot after the last request. */
  private askForSnapshot(region: number): void {
    const { requests } = this;
    const onReply = (reply: Buffer): void => {
      const answer = reply.toString('latin1', 0, 2);
      if (answer === ':1') requests.snapshot = 'open';
      else if (requests.snapshot === 'requested' || (answer === ':0' && requests.snapshot === 'open'))
        requests.snapshot = 'none';
    };
    if (requests.snapshot === 'none') requests.snapshot = 'requested';
    requests.queue.writeStrings([STEP, 'has-snapshot']);
    requests.add(REQUEST.silent, region, { onReply });
  }

  /** Forwards the open transaction. It is the first request in the queue, because MULTI has waited for earlier ones. */
  private sendTransaction(exec: Args, sessionBits: number, region: number): void {
    const { session, requests } = this;
    const multi = session.multi!;
    const { bits, db } = this.writeTransaction(multi.calls(), exec);
    let watchBits = requests.watch === 'open' ? REQUEST.watched : 0;
    // A script without keys runs in the region of the watched keys, which only the leader knows.
    if (watchBits !== 0 && multi.runsScripts && this.hasRegions) watchBits |= REQUEST.anyRegion | REQUEST.unlogged;
    const select = (reply: Buffer): void => {
      if (/^\*\d/.test(reply.toString('latin1', 0, 2))) session.db = db;
      requests.forgetState();
    };
    requests.add(sessionBits | bits | watchBits, region, { queued: multi.count, onReply: db < 0 ? undefined : select });
    requests.watch = 'none';
    session.endMulti();
  }

  /** Writes MULTI, the commands and EXEC. Returns the REQUEST bits, and the database that they select, or -1. */
  private writeTransaction(calls: Iterable<Call>, exec: Args): { bits: number; db: number } {
    const { session } = this;
    const { queue } = this.requests;
    let dataBits = 0;
    let otherBits = 0;
    let db = -1;
    queue.writeStrings([STEP, 'multi']);
    for (const [command, args] of calls) {
      // Check the ACL again: the rights on this node may have changed since the command was queued, and the leader
      // checks only its own.
      const rejection = session.user.isUnrestricted
        ? null
        : refuseInExec(session, command, args, db < 0 ? session.db : db);
      if (rejection !== null) {
        queue.writeStrings([STEP, 'rejected', rejection]);
        continue;
      }
      if (command.usesData) dataBits |= this.writeCall(command, args);
      else otherBits |= this.writeCall(command, args);
      db = databaseAfter(session, command, args, db);
    }
    queue.writeCommand(exec);
    // The messages of a transaction with a write are delivered only if its receipt is committed.
    const bits = (dataBits & REQUEST.writes) === 0 ? dataBits | otherBits : dataBits;
    return { bits: bits & ~(REQUEST.blocks | REQUEST.hasTimeout), db };
  }

  /** Writes a command, and returns its REQUEST bits. */
  private writeCall(command: CommandInfo, args: Args): number {
    if (command.isScript) this.requests.scripts.record(this.session, command, args);
    this.requests.queue.writeCommand(args);
    if ((command.flagBits & FLAG.blocking) === 0) return this.effectBits(command);
    // FEED READ refers to the state of one leader, and WAIT may.
    const isRepeatable = command.spec.timeout !== undefined && (command.usesData || mayRepeatWait(this.session));
    if (!isRepeatable) return REQUEST.unlogged | REQUEST.blocks;
    return this.effectBits(command) | REQUEST.blocks | (timeoutIndex(command, args) === 0 ? 0 : REQUEST.hasTimeout);
  }

  /** Returns the REQUEST bits that tell whether a command may run twice, and whether the log shows that it has run. */
  private effectBits({ flagBits, usesData, reach, spec }: CommandInfo): number {
    const changes = (flagBits & CHANGES) !== 0;
    if (changes && spec.group === 'pubsub') return REQUEST.unlogged | REQUEST.publishes;
    if (!usesData) return changes || spec.name === 'kill' ? REQUEST.unlogged : 0;
    const regionBit = reach !== REACH.keys && spec.group !== 'scripting' && this.hasRegions ? REQUEST.anyRegion : 0;
    if (!changes) return regionBit;
    return REQUEST.writes | regionBit | (regionBit !== 0 || spec.name === 'migrate' ? REQUEST.unlogged : 0);
  }

  private get hasRegions(): boolean {
    return this.session.server.features.raft!.count > 1;
  }

  /**
   * Writes the relay steps that precede a command. They are part of the request, so they are resent with the command to
   * each leader.
   */
  private writeSteps(command: CommandInfo): void {
    const { session } = this;
    const { queue } = this.requests;
    const { tracking } = session;
    if (this.owesUnwatch) queue.writeStrings([STEP, 'unwatch']);
    this.owesUnwatch = false;
    if (command.runsTransaction || command.isScript || (command.isWrite && 'usesLinkedKeys' in command.spec))
      this.writeRights();
    if (session.onceNumber !== 0 && command.fullName !== 'watch') {
      queue.writeStrings([STEP, 'once', session.onceName, String(session.onceNumber)]);
      session.onceNumber = 0;
    }
    if (tracking === null) return;
    this.writeCaching(tracking.caching);
    tracking.caching = null;
  }

  private writeCaching(caching: boolean | null): void {
    if (caching !== null) this.requests.queue.writeStrings([STEP, 'caching', caching ? 'yes' : 'no']);
  }

  /**
   * Writes the client's ACL rights on this node. The leader must enforce them, because only the leader sees which
   * commands a script calls, and which keys are linked to those of a command.
   */
  private writeRights(): void {
    const { user } = this.session;
    const { selectors, isUnrestricted } = user;
    if (isUnrestricted && this.rights === null) return;
    // Every change of a user replaces its `selectors` array, so comparing identity detects changes.
    if (this.rights?.selectors !== selectors) this.rights = { selectors, text: isUnrestricted ? '' : user.rightsText };
    this.requests.queue.writeStrings([STEP, 'rights', this.rights.text]);
  }
}
