/** CLIENT KILL: marks connections for closing and wakes their workers, which close them. */

import type { Session } from '../../engine/api/session/session.ts';
import type { ClientInfo } from '../../engine/stats/client-info.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { ClientFilter } from './client-filter.ts';

/**
 * Closes the connections of users that ACL DELUSER or LOAD has deleted. The caller's own connection closes after its
 * reply.
 */
export function killUsers(session: Session, numbers: ReadonlySet<number>): void {
  killAll(session, (info) => numbers.has(info.userNumber));
}

/**
 * Marks all matching connections for closing and wakes their workers. Returns the number of these connections, none of
 * which starts another command.
 */
function killAll(session: Session, matches: (info: ClientInfo) => boolean): number {
  const { clients } = session.server;
  const workers = new Set<number>();
  let killed = 0;
  for (const info of clients.list()) {
    if (!matches(info)) continue;
    killed++;
    if (info.id === session.id) {
      session.closeAfterReply = true;
    } else {
      clients.kill(info.record, info.id);
      workers.add(clients.workerOf(info.record));
    }
  }
  // Another worker may be in the middle of a killed client's pipeline.
  if ([...workers].some((worker) => worker !== session.server.thread)) session.server.renewGeneration();
  for (const worker of workers) session.server.wakeWorker(worker);
  return killed;
}

export function clientKill(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count === 3) {
    const addr = args.text(2);
    const killed = killAll(session, (info) => info.addr === addr);
    return killed > 0 ? reply.ok() : reply.error('ERR No such client');
  }
  const filter = new ClientFilter(session, true);
  if (filter.read(args, reply)) reply.integer(killAll(session, (info) => filter.matches(info)));
}
