/**
 * A connection that ends before its replies needs a cause. The other oracles accept any fate of a request without a
 * reply, so a server that closes connections at will would pass them.
 */
import type { EventName } from '../events.ts';
import type { Request } from '../history.ts';
import type { Run } from '../run.ts';

/** These events end connections, directly or through TCP keepalive. */
const CLOSING_EVENTS = ['reset connections', 'CLIENT KILL', 'slow network'] satisfies EventName[];

/** Checks the end of a connection that its client has not caused. `oldest` is its first request without a reply. */
export function checkDisconnection(run: Run, ip: string, openedSeq: number, oldest: Request): void {
  const cause = findCause(run, ip, openedSeq);
  if (cause !== undefined) run.history.reach(`a lost connection because of ${cause}`);
  else run.history.fail('disconnection', `nothing explains why ${run.nameOf(ip)} has not answered #${oldest.id}`);
}

function findCause({ servers, history, plan }: Run, ip: string, openedSeq: number): string | undefined {
  const lives = servers.find((server) => server.ip === ip)!.lives.filter(({ endSeq }) => endSeq > openedSeq);
  if (
    lives.length !== 1 ||
    lives[0].ending !== null ||
    lives[0].isStopping ||
    lives[0].loaded === null ||
    lives[0].loaded.seq > openedSeq
  )
    return 'the start or the end of a process';
  if (lives[0].hadSystemError) return 'a disk error or refused memory';
  // ACL DELUSER closes the connections of the user, and so does the loss of a subscribed channel.
  if (plan.features.includes('ACL')) return 'a change of a user';
  const event = CLOSING_EVENTS.find((name) => history.events.has(name));
  if (event !== undefined) return `the event "${event}"`;
  // A member closes a connection whose state it cannot carry over to the next leader (docs/guide/raft.md).
  return plan.topology === 'raft' && history.firstEventSeq !== Infinity ? 'an event in a Raft group' : undefined;
}
