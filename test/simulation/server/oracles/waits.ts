/** Checks that the replicas which WAIT counts have the earlier writes of its connection, and keep them if promoted. */
import type { ReplicaStats } from '../../../../src/storage/backlog/replica-table.ts';
import { type Execution, fateOf, finalExecution, type History, isBetweenProcesses, type Request } from '../history.ts';
import type { Run } from '../run.ts';
import type { Server } from '../server.ts';
import type { Twin } from './twin.ts';
import { ABSENT, isServersOwn, type State, type Value } from './values.ts';

/** What the servers held when a client received the reply to WAIT. */
export interface Sighting {
  readonly request: Request;
  readonly copies: number;
  readonly replicas: readonly { readonly state: State; readonly loadSeq: number }[];
  readonly horizonMs: number;
}

/** Returns the replicas' links to all servers. */
export function replicaLinks(servers: readonly Server[]): ReplicaStats[][] {
  return servers.map(({ isServing, life }) => (isServing ? life.acceptor!.stream.replicas.all() : []));
}

/**
 * Returns how many links to a server came from a replica that has a further one, now or in the `earlier` links. As in
 * Redis, WAIT counts each link, also one whose end the master has not noticed.
 */
export function countRepeatedLinks(
  { servers, history }: Pick<Run, 'servers' | 'history'>,
  ip: string,
  earlier: readonly ReplicaStats[][] = [],
): number {
  const index = servers.findIndex((server) => server.ip === ip);
  const links = [...(earlier[index] ?? []), ...replicaLinks(servers)[index]];
  const count = new Set(links.map(({ client }) => client)).size - new Set(links.map((link) => link.ip)).size;
  if (count > 0) history.reach('WAIT may count two links of one replica');
  return Math.max(count, 0);
}

/** Records the data of all replicas, if a request is a WAIT that has counted some. */
export function recordWait({ plan, servers, probe, history }: Run, request: Request): void {
  if (request.unit.commands[0][0] !== 'WAIT' || plan.topology !== 'replicas') return;
  const counted = Number(/^:(\d+)/.exec(String(request.replies![0]))?.[1] ?? 0);
  const copies =
    counted > 1
      ? Math.max(counted - countRepeatedLinks({ servers, history }, request.endpoint!.peer.machine), 1)
      : counted;
  const replicas = servers.filter(({ ip }) => ip !== request.endpoint!.peer.machine);
  // A replica that has restarted or begun a full synchronization since it was counted may have less.
  const isSteady = replicas.every(({ isServing, life }) => isServing && life.loadSeq < request.sentSeq);
  if (copies === 0) return;
  if (!isSteady) return history.reach('WAIT is not checked: a replica has loaded other data');
  history.waits.push({
    request,
    copies,
    replicas: replicas.map(({ life }) => ({ state: probe.readAll(life), loadSeq: life.loadSeq })),
    horizonMs: probe.horizonMs,
  });
}

export function checkWaits(history: History, twin: Twin): void {
  const users = history.executionsByKey();
  for (const { request, copies, replicas, horizonMs } of history.waits.splice(0)) {
    // A request that is sent again keeps its ID, so only the replies show the order on the connection.
    const earlier = history.requests.filter(
      ({ answeredSeq, endpoint }) => answeredSeq < request.answeredSeq && endpoint === request.endpoint,
    );
    for (const write of earlier.flatMap((one) => finalExecution(one) ?? [])) {
      for (const [id, { seq, before, after }] of fateOf(write) === 'lasts' ? write.accesses : []) {
        if (before === after || isServersOwn(id)) continue;
        const loss = history.findLoss(id, seq, request.answeredSeq);
        if (loss !== undefined) {
          history.reach(`WAIT may count a replica without a write because of ${loss.cause}`);
          continue;
        }
        const executions = users.get(id)!;
        const versions = executions.map(({ accesses }) => accesses.get(id)!).filter((one) => one.seq >= seq);
        const hasWrite = (value: Value, nowMs: number): boolean =>
          versions.some((version) => twin.isSameCopy(version.after, value, nowMs));
        const holders = replicas.filter(({ state }) => hasWrite(state.get(id) ?? ABSENT, horizonMs));
        history.reach('WAIT counts a replica with a write');
        const counted = `request #${request.id} has counted ${copies}`;
        const theWrite = `the write of #${write.request!.id}`;
        if (holders.length < copies) return history.fail('WAIT', `${counted}, but fewer have ${theWrite}`, [id]);
        // A replica that was not counted may have an equal value by chance.
        for (const { loadSeq } of holders.length === copies ? holders : []) {
          const use = findUseAsMaster(history, executions, id, loadSeq, request.answeredSeq);
          if (use === undefined) continue;
          history.reach('a promoted replica uses a key that WAIT has confirmed');
          if (hasWrite(use.accesses.get(id)!.before, use.horizonMs)) continue;
          const text = `${counted}, but #${use.request!.id} at ${use.life.server.name} does not find ${theWrite}`;
          return history.fail('promotion', text, [id]);
        }
      }
    }
  }
}

/** Returns the first use of a key, after `fromSeq`, by the master that a replica has become with the same data. */
function findUseAsMaster(
  history: History,
  executions: readonly Execution[],
  id: string,
  loadSeq: number,
  fromSeq: number,
): Execution | undefined {
  const isUse = (one: Execution): boolean =>
    one.loadSeq === loadSeq && one.seq > fromSeq && !one.isStale && one.accesses.get(id)?.isNamed === true;
  const use = executions.find((one) => isUse(one) && fateOf(one) === 'lasts');
  const mayLose = history.lossWindows.some(
    (one) => !isBetweenProcesses(one) && one.toSeq > fromSeq && one.includes(id),
  );
  return mayLose ? undefined : use;
}
