/** Checks each connection's requests: their order, and that nothing is taken for a client that is known to be gone. */
import { COMMANDS } from '../../../../src/features/list.ts';
import { decodeReply, type Reply, ReplyError } from '../../../support/reply-reader.ts';
import {
  type Access,
  type Execution,
  fateOf,
  finalExecution,
  type History,
  isRaftWatch,
  type Request,
} from '../history.ts';
import type { Life, Server } from '../server.ts';
import type { Endpoint } from '../world/network.ts';
import type { Twin } from './twin.ts';

/** The time within which a member passes news on to the leader, unless a fault delays it. */
const FORWARDING_MS = 200;
/** A leader closes its link to a silent member after two election timeouts, and the periodic checks take this long. */
const UNREACHABLE_MS = 1000;
const MIN_LINK_TIMEOUT_MS = 1250;
/** The reply to SUBSCRIBE, which may begin a connection, waits up to this long for the other members. */
const GREETING_MS = 300;
/** A request that finds its latch busy runs within this time, unless a fault delays it. */
const LATCH_WAIT_MS = 5;
const MAX_AWAITED_TIMEOUT_MS = 2000;
const ANY_REGION = -1;
const ADDS_SAMPLES = /^TS\.(M?ADD|INCRBY|DECRBY)$/i;
const REFUSED_BY_STATE = /^(OOM command not allowed|MISCONF|READONLY|NOREPLICAS|NOSPACE)/;

export function isBlocking({ unit: { commands } }: Request): boolean {
  const [name, ...words] = commands[0];
  if (/^X/.test(name) && !words.some((word) => /^block$/i.test(word))) return false;
  return commands.length === 1 && COMMANDS.byName(name)?.spec.flags.includes('blocking') === true;
}

/** Returns true for a blocking command without a timeout, or with one that the run need not wait for. */
export function blocksForLong(request: Request): boolean {
  if (!isBlocking(request) || request.client === 'library') return false;
  const [name, ...words] = request.unit.commands[0];
  const blockAt = words.findIndex((word) => /^block$/i.test(word));
  const seconds = Number(/MPOP$/.test(name) ? words[0] : words.at(-1));
  const ms = /^B/.test(name) ? 1000 * seconds : Number(/^X/.test(name) ? words[blockAt + 1] : words.at(-1));
  return !(ms > 0 && ms <= MAX_AWAITED_TIMEOUT_MS);
}

const hasChanged = ({ accesses }: Execution, twin: Twin, nowMs: number): boolean =>
  [...accesses.values()].some(({ before, after }) => !twin.isSame(before, after, nowMs));

/** The acknowledged requests of a connection must have run in the order in which they were sent. */
export function checkOrder(history: History): void {
  // For each connection, its last execution in each region, and in ANY_REGION.
  const lasts = new Map<Endpoint | null, Map<number, Execution>>();
  for (const request of history.requests) {
    const execution = finalExecution(request);
    if (execution === undefined || fateOf(execution) !== 'lasts' || request.attempts !== 1) continue;
    if (isRaftWatch(execution)) continue;
    const last = lasts.get(request.endpoint) ?? new Map<number, Execution>();
    lasts.set(request.endpoint, last);
    for (const region of [ANY_REGION, ...execution.regions]) {
      const earlier = last.get(region);
      last.set(region, execution);
      if (earlier === undefined || !hasOvertaken(execution, earlier)) continue;
      // As raft.md says, a resent request can take effect after a later one in another region.
      const isResent = earlier.request!.executions[0] !== earlier;
      if (isResent && earlier.regions.isDisjointFrom(execution.regions)) {
        history.reach('a resent request is overtaken in another region');
        continue;
      }
      return history.fail('order', `request #${request.id} ran before request #${earlier.request!.id}`, [
        ...execution.accesses.keys(),
      ]);
    }
  }
}

/** A sorted batch runs the commands of different shards in any order, but within one task. */
function hasOvertaken({ task, seq, accesses }: Execution, earlier: Execution): boolean {
  // A command such as TS.ALTER neither reads nor latches the series that are linked to its key.
  const isUsed = (access: Access | undefined): access is Access =>
    access !== undefined && !(access.isLinked && access.before === access.after);
  const isEarlier = ([id, access]: [string, Access]): boolean => {
    const other = earlier.accesses.get(id);
    return isUsed(access) && isUsed(other) && access.seq < other.seq;
  };
  return (task !== earlier.task && seq < earlier.seq) || accesses.entries().some(isEarlier);
}

/**
 * A server must not serve a blocked client after it has read the end of the client's connection. A leader must stop
 * serving the blocked clients of a member that has died, and a member must not resend for a client that has left.
 */
export function checkDepartures(history: History, twin: Twin, servers: readonly Server[]): void {
  // For each connection, when a request last ran in time. Its member had a leader then. As in Redis, the rest of the
  // backlog runs too, and may have to wait for splits and planned transfers.
  const progressMs = new Map<Endpoint, number>();
  for (const request of history.requests) {
    const run = finalExecution(request);
    if (run === undefined || run.hasBlocked || request.replies !== null || request.attempts !== 1) continue;
    const socket = request.endpoint!.peer;
    const entry = servers.find(({ ip }) => ip === socket.machine)!;
    const blocked = request.executions.findLast(({ hasBlocked, life }) => hasBlocked && life === run.life);
    const electionMs = Number(entry.settings['raft-election-timeout']);
    const { startMs } = entryLifeOf(request, servers);
    const { sawDepartureMs } = socket;
    const waitsSinceMs = Math.max(progressMs.get(socket) ?? greetingEndMs(request, history), request.sentMs);
    // A member that has started since cannot tell the loss from a leader that has yet to contact it.
    const hasLostLeader = history.leaderLossesMs.some(
      (ms) => ms > Math.max(startMs, waitsSinceMs - electionMs) && ms + electionMs < run.connectedMs,
    );
    // While its own member leads, a request waits as on a single server, which also runs it after a stall.
    const ledUntilMs = history.stepDowns.findLast(
      (one) => one.member === entry.name && one.atMs <= run.connectedMs,
    )?.atMs;
    // A leader without memory closes relay links, so that the backlog advances without any request taking effect.
    const hasStalled = run.atMs > Math.max(waitsSinceMs, ledUntilMs ?? 0) + 2 * electionMs && !run.life.hadSystemError;
    // CLIENT PAUSE can postpone the two subscriptions of a RESP3 greeting until the departure is seen.
    const greetingMs = request.resp === 3 && !progressMs.has(socket) && !hasLostLeader ? 2 * GREETING_MS : 0;
    const dueMs = Math.max(sawDepartureMs + greetingMs, waitsSinceMs) + FORWARDING_MS;
    const isLate = run.connectedMs > dueMs && (hasLostLeader || hasStalled);
    const isExcused = !isLate || history.isDelayed(run.connectedMs - FORWARDING_MS, run.atMs);
    const hasWaitedForLatch =
      blocked === undefined &&
      (progressMs.get(socket) ?? 0) < sawDepartureMs &&
      (run.atMs < sawDepartureMs + LATCH_WAIT_MS || history.isDelayed(sawDepartureMs, run.atMs));
    if (isLate && isExcused) history.reach('a request may run long after its client has left: a fault has delayed it');
    if (isExcused) progressMs.set(socket, run.atMs);
    const absence = blocked === undefined ? null : findAbsence(request, run.atMs, history, servers);
    // A member that becomes the leader relays its pending requests to itself, on a new connection.
    const isRelayed = entry !== run.life.server || (run.term > 0 && run.connectedMs > sawDepartureMs);
    let problem = '';
    // As in Redis, the requests that arrive together with the end of the input still run.
    if (isBlocking(request) && !isRelayed && socket.sawDepartureTask < run.task && !hasWaitedForLatch)
      problem = 'was served after its client had left';
    else if (absence !== null) problem = `was served long after ${absence}`;
    else if (!isExcused && isRelayed) problem = 'was sent to a new leader long after its client had left';
    if (problem !== '' && hasChanged(run, twin, run.horizonMs))
      history.fail('conservation', `request #${request.id} ${problem}`, [...run.accesses.keys()]);
  }
}

/** Returns when a connection's greeting is over at the latest. SUBSCRIBE also waits for a leader that is paused. */
function greetingEndMs({ endpoint, resp }: Request, { fullPauses }: History): number {
  const { firstInputMs } = endpoint!.peer;
  const pauses = resp === 3 ? fullPauses.filter(([fromMs]) => fromMs < firstInputMs + GREETING_MS) : [];
  return Math.max(firstInputMs, ...pauses.map(([, toMs]) => toMs)) + GREETING_MS;
}

/** Returns the reason why every server must know at `atMs` that a blocked request has no client, or null. */
export function findAbsence(
  request: Request,
  atMs: number,
  history: History,
  servers: readonly Server[],
): string | null {
  const life = entryLifeOf(request, servers);
  const { server, endMs } = life;
  const { sawDepartureMs } = request.endpoint!.peer;
  const electionMs = Number(server.settings['raft-election-timeout']);
  if (atMs > sawDepartureMs + FORWARDING_MS && !history.isDelayed(sawDepartureMs, atMs) && endMs > atMs)
    return `its client had left ${server.name}`;
  const reportedMs = endMs + Math.max(2 * electionMs, MIN_LINK_TIMEOUT_MS) + UNREACHABLE_MS;
  return atMs > reportedMs && !history.isDelayed(endMs, atMs) ? `${server.name} had died` : null;
}

/** Returns the process to which the client has sent the request. */
function entryLifeOf({ endpoint, sentSeq }: Request, servers: readonly Server[]): Life {
  const { machine, firstInputMs } = endpoint!.peer;
  const entry = servers.find(({ ip }) => ip === machine)!;
  // A connection attempt can outlast a power loss, and reach the next process.
  return entry.lives.find(({ endSeq, endMs }) => endSeq > sentSeq && endMs >= firstInputMs) ?? entry.life;
}

/** A transaction or a script that has begun to write must run to its end (docs/guide/server.md). */
export function checkWholeTransactions(history: History): void {
  for (const request of history.requests) {
    const { firstChangeAt = Infinity, accesses } = finalExecution(request) ?? {};
    if (firstChangeAt === Infinity || request.unit.lines.length < 2 || request.unit.hasOwnRules) continue;
    const replies = request.replies === null ? null : decodeReply(request.replies[request.unit.resultAt]);
    const isRefusal = (reply: Reply) => reply instanceof ReplyError && REFUSED_BY_STATE.test(reply.message);
    // If the first write was refused as well, the reply belongs to a later attempt, which has reached no handler.
    if (!Array.isArray(replies) || isRefusal(replies[firstChangeAt])) continue;
    for (const [index, reply] of replies.entries()) {
      if (index <= firstChangeAt || !isRefusal(reply)) continue;
      const { message } = reply as ReplyError;
      // As time-series.md says, the memory rule of a compaction's destination is checked for each sample.
      if (accesses!.size > 1 && message.includes('memory-rule') && ADDS_SAMPLES.test(request.unit.lines[index]?.[0]))
        history.reach('the memory rule of a destination refuses a sample in a transaction');
      else history.fail('atomicity', `request #${request.id} was stopped after a write: ${message}`);
    }
  }
}

/** A transaction must not run if a watched key has changed since the WATCH. */
export function checkWatches(history: History, twin: Twin): void {
  const users = history.executionsByKey();
  for (const [watch, request] of history.requests.flatMap((one) => one.watches.map((of) => [of, one]))) {
    // A redirected transaction is sent again without its WATCH, which the first EXEC has ended.
    if (request.attempts !== 1 || watch.endpoint !== request.endpoint) continue;
    const [from, to] = [finalExecution(watch), finalExecution(request)];
    if (!from || !to || fateOf(from) !== 'lasts' || fateOf(to) !== 'lasts' || String(watch.replies![0]) !== '+OK\r\n')
      continue;
    // A WATCH that was redirected can return to the same connection after its transaction has run there.
    if (watch.attempts > 1 && from.seq > to.seq) continue;
    const [id] = from.accesses.keys();
    const changes = (other: Execution): boolean => {
      const { seq, before, after } = other.accesses.get(id)!;
      return (
        seq > from.seq && seq < to.seq && fateOf(other) === 'lasts' && !twin.isSame(before, after, other.horizonMs)
      );
    };
    history.reach('a watched transaction runs');
    if (to.isStale) {
      // A write of another server counts only once it has arrived, which shows in the values.
      history.reach('a watched transaction on a replica may precede a write of the master');
      const [seen, found] = [from, to].map(({ accesses }) => accesses.get(id)?.before);
      if (seen !== undefined && found !== undefined && !twin.isSame(seen, found, to.horizonMs))
        history.fail('WATCH', `request #${request.id} ran, although ${id} had changed on its replica`, [id]);
    }
    const other = users.get(id)?.find((one) => (!to.isStale || one.life === to.life) && changes(one));
    if (other)
      history.fail('WATCH', `request #${request.id} ran, although #${other.request!.id} had changed ${id}`, [id]);
  }
}
