/** Redis's SLOWLOG, and Valkey's COMMANDLOG, which additionally logs large requests and large replies. */

import { wrongFormError } from '../../engine/api/errors.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { SLOWLOG_SLOTS, type SlowLog } from '../../engine/stats/slow-log.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const DEFAULT_COUNT = 10;
const BAD_COUNT = 'ERR count should be greater than or equal to -1';

export function slowlogGet(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(wrongFormError(args, 'SLOWLOG'));
  let count = DEFAULT_COUNT;
  if (args.count === 3) {
    count = parseLong(args.buf, args.starts[2], args.ends[2]);
    if (!(count >= -1)) return reply.error(BAD_COUNT);
  }
  replyNewest(session.server.slowLog, count, reply);
}

/** Replies with the newest `count` entries, or with all if `count` is -1. */
function replyNewest(log: SlowLog, count: number, reply: ReplyWriter): void {
  const entries = log.newest(count === -1 ? SLOWLOG_SLOTS : count);
  reply.array(entries.length);
  for (const entry of entries) {
    reply.array(6);
    reply.integer(entry.id);
    reply.integer(entry.unixSeconds);
    reply.integer(entry.micros);
    reply.array(entry.args.length);
    for (const arg of entry.args) reply.bulkText(arg);
    reply.bulkText(entry.addr);
    reply.bulkText(entry.name);
  }
}

export function slowlogLen(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.integer(session.server.slowLog.length());
}

export function slowlogReset(session: Session, _args: Args, reply: ReplyWriter): void {
  session.server.slowLog.reset();
  reply.ok();
}

/** Returns the log that argument `index` names, or null after an error reply. */
function logArgument({ server }: Session, args: Args, index: number, reply: ReplyWriter): SlowLog | null {
  if (args.equalsIgnoreCase(index, 'slow')) return server.slowLog;
  if (args.equalsIgnoreCase(index, 'large-request')) return server.sizeLogs.requests;
  if (args.equalsIgnoreCase(index, 'large-reply')) return server.sizeLogs.replies;
  return reply.reject('ERR type should be one of the following: slow, large-request, large-reply', null);
}

export function commandlogGet(session: Session, args: Args, reply: ReplyWriter): void {
  const count = parseLong(args.buf, args.starts[2], args.ends[2]);
  if (!(count >= -1)) return reply.error(BAD_COUNT);
  const log = logArgument(session, args, 3, reply);
  if (log !== null) replyNewest(log, count, reply);
}

export function commandlogLen(session: Session, args: Args, reply: ReplyWriter): void {
  const log = logArgument(session, args, 2, reply);
  if (log !== null) reply.integer(log.length());
}

export function commandlogReset(session: Session, args: Args, reply: ReplyWriter): void {
  const log = logArgument(session, args, 2, reply);
  if (log === null) return;
  log.reset();
  reply.ok();
}

export const COMMANDLOG_HELP = [
  'GET <count> <type>',
  '    Return the newest entries (-1: all): ID, Unix time, microseconds or bytes,',
  '    arguments, address and name of the client.',
  'LEN <type>',
  '    Return the number of entries.',
  'RESET <type>',
  '    Delete all entries.',
  'Types are SLOW, LARGE-REQUEST and LARGE-REPLY.',
];

export const SLOWLOG_HELP = [
  'GET [<count>]',
  '    Return the newest entries (default: 10, -1: all): ID, Unix time, microseconds,',
  '    arguments, address and name of the client.',
  'LEN',
  '    Return the number of entries.',
  'RESET',
  '    Delete all entries.',
];
