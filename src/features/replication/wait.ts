/** WAIT and WAITAOF. */

import { msArgument } from '../../commands/blocking/blocking.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { areSynced, endPositions } from '../../engine/api/records/journal-positions.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const LOCAL_RANGE = 'ERR value is out of range, value must between 0 and 1';
const WAIT_ON_REPLICA =
  'ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be writable ' +
  '(which is not the default) writes to replicas are just local and are not propagated.';
const WAITAOF_ON_REPLICA =
  'ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and are not propagated.';
const NO_JOURNAL = 'ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.';

/** The arguments of WAIT and WAITAOF. `local` is null for WAIT. */
export interface WaitOptions {
  local: number | null;
  replicas: number;
  timeoutMs: number;
}

/** Reads the arguments of WAIT. Returns null after it has written an error. */
export function waitOptions(session: Session, args: Args, reply: ReplyWriter): WaitOptions | null {
  const replicas = longArgument(args, 1, reply);
  if (Number.isNaN(replicas)) return null;
  const timeoutMs = msArgument(args, 2, session.nowMs, reply);
  return Number.isNaN(timeoutMs) ? null : { local: null, replicas, timeoutMs };
}

/** Reads the arguments of WAITAOF. Returns null after it has written an error. */
export function waitaofOptions(session: Session, args: Args, reply: ReplyWriter): WaitOptions | null {
  const local = longArgument(args, 1, reply, LOCAL_RANGE);
  if (Number.isNaN(local)) return null;
  if (local < 0 || local > 1) return reject(reply, LOCAL_RANGE);
  const replicas = longArgument(args, 2, reply, ERR.NOT_POSITIVE);
  if (Number.isNaN(replicas)) return null;
  if (replicas < 0) return reject(reply, ERR.NOT_POSITIVE);
  const timeoutMs = msArgument(args, 3, session.nowMs, reply);
  return Number.isNaN(timeoutMs) ? null : { local, replicas, timeoutMs };
}

function reject(reply: ReplyWriter, error: string): null {
  return reply.reject(error, null);
}

export function wait(session: Session, args: Args, reply: ReplyWriter): void {
  if (session.server.replication.follows) return reply.error(WAIT_ON_REPLICA);
  const options = waitOptions(session, args, reply);
  if (options === null) return;
  const { replicas, timeoutMs } = options;
  const { blocked, replication } = session.server;
  // All writes of this connection are before this offset.
  const offset = replication.changedNow();
  const answer = (to: ReplyWriter): void => to.integer(replication.replicas.countCopies(offset));
  const isDone = (): boolean => replication.replicas.countCopies(offset) >= replicas;
  if (isDone() || session.isExecuting) return answer(reply);
  replication.requestAck(offset);
  blocked.blockUntil(session, args, timeoutMs, answer, { positions: [], areDurable: isDone }, reply);
}

export function waitaof(session: Session, args: Args, reply: ReplyWriter): void {
  const options = waitaofOptions(session, args, reply);
  if (options === null) return;
  const { local, replicas, timeoutMs } = options;
  const { journals, replication } = session.server;
  if (replication.follows) return reply.error(WAITAOF_ON_REPLICA);
  const hasFiles = journals.some((journal) => journal.isRecoverable);
  if (local === 1 && !hasFiles) return reply.error(NO_JOURNAL);
  // The writes of this connection are before these positions.
  const positions = hasFiles ? endPositions(journals) : [];
  const offset = replication.changedNow();
  const synced = (): number => replication.replicas.countCopies(offset, true);
  const answer = (to: ReplyWriter): void => {
    const isSynced = positions.length > 0 && areSynced(journals, positions);
    // `appendonly no` discards a broken journal, and its positions then count as synced. So they are read first.
    const isLost = !journals[0].isDataSetInPlace;
    if (isLost && local === 1) return to.error(NO_JOURNAL);
    to.array(2);
    to.integer(isSynced && !isLost ? 1 : 0);
    to.integer(synced());
  };
  const areDurable = (): boolean => (local === 0 || areSynced(journals, positions)) && synced() >= replicas;
  if (areDurable() || session.isExecuting) return answer(reply);
  if (replicas > 0) replication.requestAck(offset);
  session.server.blocked.blockUntil(session, args, timeoutMs, answer, { positions, areDurable }, reply);
}
