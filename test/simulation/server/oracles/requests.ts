/** Checks each connection's requests: their order, and that nothing is taken for a client that is known to be gone. */
import { COMMANDS } from '../../../../src/features/list.ts';
import { decodeReply, type Reply, ReplyError } from '../../../support/reply-reader.ts';
import { type Execution, fateOf, finalExecution, type History, isRaftWatch, type Request } from '../history.ts';
import type { Life, Server } from '../server.ts';
import type { Endpoint } from '../world/network.ts';
import type { Twin } from './twin.ts';
import { ABSENT } from './values.ts';

/** The time within which a member passes news on to the leader, unless a fault delays it. */
const FORWARDING_MS = 200;
/** A leader reports a member as unreachable after about two election timeouts. */
const UNREACHABLE_ELECTIONS = 3;
const ANY_REGION = -1;
const REFUSED_BY_STATE = /^(OOM command not allowed|MISCONF|READONLY|NOREPLICAS|NOSPACE)/;

export function isBlocking({ unit: { commands } }: Request): boolean {
  return commands.length === 1 && COMMANDS.byName(commands[0][0])?.spec.flags.includes('blocking') === true;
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
      if (isResent && earlier.regions.isDisjointFrom(execution.regions)) continue;
      return history.fail('order', `request #${request.id} ran before request #${earlier.request!.id}`, [
        ...execution.accesses.keys(),
      ]);
    }
  }
}

/** A sorted batch runs the commands of different shards in any order, but within one task. */
function hasOvertaken({ task, accesses }: Execution, earlier: Execution): boolean {
  return task < earlier.task || [...accesses].some(([id, { seq }]) => seq < (earlier.accesses.get(id)?.seq ?? 0));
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
    const waitsSinceMs = Math.max(progressMs.get(socket) ?? socket.firstInputMs, request.sentMs);
    // A member that has started since cannot tell the loss from a leader that has yet to contact it.
    const hasLostLeader = history.leaderLossesMs.some(
      (ms) => ms > Math.max(startMs, waitsSinceMs - electionMs) && ms + electionMs < run.connectedMs,
    );
    const isLate =
      run.connectedMs > Math.max(sawDepartureMs, waitsSinceMs) + FORWARDING_MS &&
      (hasLostLeader || run.atMs > waitsSinceMs + 2 * electionMs);
    if (!isLate) progressMs.set(socket, run.atMs);
    const absence = blocked === undefined ? null : findAbsence(request, run.atMs, history, servers);
    let problem = '';
    // As in Redis, the requests that arrive together with the end of the input still run.
    if (isBlocking(request) && entry === run.life.server && socket.sawDepartureTask < run.task)
      problem = 'was served after its client had left';
    else if (absence !== null) problem = `was served long after ${absence}`;
    else if (isLate && run.life.server !== entry && !history.isDelayed(run.connectedMs - FORWARDING_MS, run.atMs))
      problem = 'was sent to a new leader long after its client had left';
    if (problem !== '' && hasChanged(run, twin, run.horizonMs))
      history.fail('conservation', `request #${request.id} ${problem}`, [...run.accesses.keys()]);
  }
}

/** Returns the reason why every server must know at `atMs` that a blocked request has no client, or null. */
export function findAbsence(
  request: Request,
  atMs: number,
  history: History,
  servers: readonly Server[],
): string | null {
  const { server, endMs } = entryLifeOf(request, servers);
  const { sawDepartureMs } = request.endpoint!.peer;
  const electionMs = Number(server.settings['raft-election-timeout']);
  if (atMs > sawDepartureMs + FORWARDING_MS && !history.isDelayed(sawDepartureMs, atMs) && endMs > atMs)
    return `its client had left ${server.name}`;
  if (atMs > endMs + UNREACHABLE_ELECTIONS * electionMs && !history.isDelayed(endMs, atMs))
    return `${server.name} had died`;
  return null;
}

/** Returns the process to which the client has sent the request. */
function entryLifeOf({ endpoint, sentSeq }: Request, servers: readonly Server[]): Life {
  const entry = servers.find(({ ip }) => ip === endpoint!.peer.machine)!;
  return entry.lives.find(({ endSeq }) => endSeq > sentSeq) ?? entry.life;
}

/** A transaction or a script that has begun to write must run to its end (docs/guide/server.md). */
export function checkWholeTransactions(history: History): void {
  for (const request of history.requests) {
    const { firstChangeAt = Infinity } = finalExecution(request) ?? {};
    if (firstChangeAt === Infinity || request.unit.lines.length < 2 || request.unit.hasOwnRules) continue;
    const replies = request.replies === null ? null : decodeReply(request.replies[request.unit.resultAt]);
    const isRefusal = (reply: Reply) => reply instanceof ReplyError && REFUSED_BY_STATE.test(reply.message);
    const refusal = Array.isArray(replies) ? replies.slice(firstChangeAt + 1).find(isRefusal) : undefined;
    if (refusal instanceof ReplyError)
      history.fail('atomicity', `request #${request.id} was stopped after a write: ${refusal.message}`);
  }
}

/** A transaction must not run if a watched key has changed since the WATCH. */
export function checkWatches(history: History, twin: Twin): void {
  for (const [i, request] of history.requests.entries()) {
    const watch = history.requests[i - 1];
    if (!request.unit.watches || watch?.unit.lines[0]?.[0] !== 'WATCH' || watch.endpoint !== request.endpoint) continue;
    const [from, to] = [finalExecution(watch), finalExecution(request)];
    if (!from || !to || fateOf(from) !== 'lasts' || fateOf(to) !== 'lasts' || String(watch.replies![0]) !== '+OK\r\n')
      continue;
    const [id] = from.accesses.keys();
    const changes = (other: Execution): boolean => {
      const { before, after } = other.accesses.get(id) ?? { before: ABSENT, after: ABSENT };
      return (
        other.seq > from.seq &&
        other.seq < to.seq &&
        fateOf(other) === 'lasts' &&
        !twin.isSame(before, after, other.horizonMs)
      );
    };
    const other = history.executions.find(changes);
    if (other)
      history.fail('WATCH', `request #${request.id} ran, although #${other.request!.id} had changed ${id}`, [id]);
  }
}
