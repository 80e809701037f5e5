/**
 * CLIENT ID, INFO, LIST, SETNAME and similar subcommands. INFO and LIST read the shared client records, which cover the
 * connections of all workers.
 */

import { ERR } from '../../engine/api/errors.ts';
import { clientLine } from '../../engine/api/session/client-line.ts';
import { REPLY_MODE } from '../../engine/api/session/reply-mode.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { ClientInfo } from '../../engine/stats/client-info.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { ClientFilter } from './client-filter.ts';
import {
  BAD_CLIENT_NAME,
  CLIENT_TEXT_TOO_LONG,
  isPrintable,
  MAX_CLIENT_TEXT_BYTES,
  setClientName,
} from './client-text.ts';

export function clientId(session: Session, _args: Args, reply: ReplyWriter): void {
  reply.integer(session.id);
}

export function clientGetname(session: Session, _args: Args, reply: ReplyWriter): void {
  if (session.name === '') reply.null();
  else reply.bulkText(session.name);
}

export function clientSetname(session: Session, args: Args, reply: ReplyWriter): void {
  if (!isPrintable(args, 2)) return reply.error(BAD_CLIENT_NAME);
  if (args.length(2) > MAX_CLIENT_TEXT_BYTES) return reply.error(CLIENT_TEXT_TOO_LONG);
  setClientName(session, args.text(2));
  reply.ok();
}

export function clientSetinfo(session: Session, args: Args, reply: ReplyWriter): void {
  const isName = args.equalsIgnoreCase(2, 'lib-name');
  if (!isName && !args.equalsIgnoreCase(2, 'lib-ver')) return reply.error(`ERR Unrecognized option '${args.text(2)}'`);
  if (!isPrintable(args, 3)) {
    return reply.error(`ERR ${args.text(2)} cannot contain spaces, newlines or special characters.`);
  }
  if (args.length(3) > MAX_CLIENT_TEXT_BYTES) return reply.error(CLIENT_TEXT_TOO_LONG);
  const text = args.text(3);
  if (isName) session.libName = text;
  else session.libVersion = text;
  session.server.clients.describe(session.record, isName ? { libName: text } : { libVersion: text });
  reply.ok();
}

/**
 * If `info` describes the calling session, returns a copy that includes the buffer usage of the running command;
 * otherwise returns `info`. This is needed because client records are updated only between quanta.
 */
function withRunningCommand(session: Session, args: Args, info: ClientInfo): ClientInfo {
  if (info.id !== session.id) return info;
  let argumentBytes = 0;
  for (let i = 0; i < args.count; i++) argumentBytes += args.length(i);
  const frameBytes = args.frameStart < 0 ? args.ends[args.count - 1] - args.starts[0] : args.frameEnd - args.frameStart;
  return { ...info, queryBytes: frameBytes, argumentBytes, totalBytes: info.totalBytes + frameBytes };
}

/** Updates the caller's client record, so that the reply shows the running command as its last command. */
function refreshOwnRecord(session: Session, args: Args): void {
  session.server.clients.touch(session.record, session.nowMs, session.server.commands.lookup(args)!.id, session.db);
}

export function clientInfo(session: Session, args: Args, reply: ReplyWriter): void {
  refreshOwnRecord(session, args);
  const info = session.server.clients.read(session.record);
  if (info === null) throw new Error(`client ${session.id} has no client record`);
  reply.verbatim(
    `${clientLine(withRunningCommand(session, args, info), session.server.commands, session.nowMs)}\n`,
    'txt',
  );
}

function replyClients(session: Session, args: Args, infos: readonly ClientInfo[], reply: ReplyWriter): void {
  let text = '';
  for (const info of infos)
    text += `${clientLine(withRunningCommand(session, args, info), session.server.commands, session.nowMs)}\n`;
  reply.verbatim(text, 'txt');
}

export function clientList(session: Session, args: Args, reply: ReplyWriter): void {
  refreshOwnRecord(session, args);
  const clients = session.server.clients;
  if (args.count === 2) return replyClients(session, args, clients.list(), reply);
  if (args.count > 3 && args.equalsIgnoreCase(2, 'id') && !hasMoreFilters(args)) {
    return listByIds(session, args, reply);
  }
  const filter = new ClientFilter(session, false);
  if (!filter.read(args, reply)) return;
  replyClients(
    session,
    args,
    clients.list().filter((info) => filter.matches(info)),
    reply,
  );
}

/**
 * Returns true if the IDs of CLIENT LIST ID are followed by another filter, which Valkey allows and Redis does not. If
 * the first ID is not a number, returns false, so that the caller replies with Redis's error.
 */
function hasMoreFilters(args: Args): boolean {
  if (Number.isNaN(parseLong(args.buf, args.starts[3], args.ends[3]))) return false;
  for (let i = 4; i < args.count; i++) {
    if (Number.isNaN(parseLong(args.buf, args.starts[i], args.ends[i]))) return true;
  }
  return false;
}

/** Limits repeated IDs in CLIENT LIST ID, because the reply is built as one string and each repetition adds a line. */
const MAX_REPEATED_IDS = 10_000;

/** Lists clients in the order of the given ids. An id given twice is listed twice. */
function listByIds(session: Session, args: Args, reply: ReplyWriter): void {
  const byId = new Map(session.server.clients.list().map((info) => [info.id, info]));
  const chosen: ClientInfo[] = [];
  for (let i = 3; i < args.count; i++) {
    const id = parseLong(args.buf, args.starts[i], args.ends[i]);
    if (Number.isNaN(id)) return reply.error('ERR Invalid client ID');
    if (chosen.length > byId.size + MAX_REPEATED_IDS) return reply.error('OOM too many ids are repeated');
    const info = byId.get(id);
    if (info !== undefined) chosen.push(info);
  }
  replyClients(session, args, chosen, reply);
}

export function clientReply(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.equalsIgnoreCase(2, 'on')) {
    session.replyMode = REPLY_MODE.on;
    reply.ok();
  } else if (args.equalsIgnoreCase(2, 'off')) {
    session.replyMode = REPLY_MODE.off;
  } else if (args.equalsIgnoreCase(2, 'skip')) {
    if (session.replyMode !== REPLY_MODE.off) session.replyMode = REPLY_MODE.skipNext;
  } else {
    reply.error(ERR.SYNTAX);
  }
}

/** Runs Valkey's CLIENT CAPA. Unknown capabilities are ignored. */
export function clientCapa(session: Session, args: Args, reply: ReplyWriter): void {
  for (let i = 2; i < args.count; i++) {
    if (!args.equalsIgnoreCase(i, 'redirect')) continue;
    session.server.clients.setFlag(session.record, CLIENT_FLAG.takesRedirects, true);
  }
  reply.ok();
}

const ENDPOINT_TYPES = ['internal-ip', 'internal-fqdn', 'external-ip', 'external-fqdn', 'none'];

/**
 * Runs CLIENT MAINT_NOTIFICATIONS, with which clients ask a managed service to announce maintenance that moves it to
 * another address. Skein never sends such notifications, but replies OK, because clients that require the command would
 * otherwise fail to connect.
 */
export function clientMaintNotifications(_session: Session, args: Args, reply: ReplyWriter): void {
  const hasType = args.count === 5 && args.equalsIgnoreCase(3, 'moving-endpoint-type');
  const isKnown = hasType && ENDPOINT_TYPES.some((type) => args.equalsIgnoreCase(4, type));
  if (args.count !== 3 && !isKnown) return reply.error(ERR.SYNTAX);
  if (onOff(args, reply) !== null) reply.ok();
}

/** Returns true for ON and false for OFF in argument 2, or null after an error reply. */
function onOff(args: Args, reply: ReplyWriter): boolean | null {
  if (args.equalsIgnoreCase(2, 'on')) return true;
  if (args.equalsIgnoreCase(2, 'off')) return false;
  return reply.reject(ERR.SYNTAX, null);
}

export function clientNoEvict(session: Session, args: Args, reply: ReplyWriter): void {
  const on = onOff(args, reply);
  if (on === null) return;
  session.noEvict = on;
  session.server.clients.setFlag(session.record, CLIENT_FLAG.noEvict, on);
  reply.ok();
}

export function clientNoTouch(session: Session, args: Args, reply: ReplyWriter): void {
  const on = onOff(args, reply);
  if (on === null) return;
  session.noTouch = on;
  session.server.clients.setFlag(session.record, CLIENT_FLAG.noTouch, on);
  reply.ok();
}

const FILTER_HELP = [
  '    * [NOT-]ID <client-id> [<client-id> [...]]',
  '    * [NOT-]ADDR, [NOT-]LADDR (<ip:port>|<unixsocket>:0)',
  '    * [NOT-]IP <ip>',
  '    * [NOT-]TYPE (NORMAL|MASTER|REPLICA|PUBSUB)',
  '    * [NOT-]USER <username>',
  '    * [NOT-]NAME, [NOT-]LIB-NAME, [NOT-]LIB-VER <text>',
  '    * [NOT-]DB <index>',
  '    * [NOT-]FLAGS <letters>, as shown by LIST',
  '    * [NOT-]CAPA <letters>',
  '    * MAXAGE, IDLE <seconds> (minimum age or idle time)',
];

export const CLIENT_HELP = [
  'CACHING (YES|NO)',
  '    Enable or disable tracking for the keys of the next command (OPTIN and OPTOUT modes).',
  'CAPA <option> [<option> [...]]',
  '    Declare client capabilities. Supported: REDIRECT.',
  'ONCE <session> <number>',
  '    Run the next write, script or transaction at most once. A retry gets the same reply.',
  'SNAPSHOT (ON|OFF|AT <unix-time-milliseconds>)',
  '    Read from a snapshot of the current data, or from key histories at an earlier time.',
  'GETREDIR',
  '    Return the ID of the connection to which invalidation messages are redirected.',
  'GETNAME',
  '    Return the name of this connection.',
  'ID',
  '    Return the ID of this connection.',
  'INFO',
  '    Return the CLIENT LIST line of this connection.',
  'KILL <ip:port>',
  '    Close the connection from <ip:port>.',
  'KILL <option> <value> [<option> <value> [...]]',
  '    Close the connections that match all filters:',
  ...FILTER_HELP,
  '    * SKIPME (YES|NO)',
  '      Skip the calling connection (default: yes)',
  'LIST [<option> <value> [<option> <value> [...]]]',
  '    List the connections that match all filters. The filters are the same as for',
  '    KILL; SKIPME is NO by default.',
  'MAINT_NOTIFICATIONS (ON|OFF) [MOVING-ENDPOINT-TYPE <type>]',
  '    Accepted for compatibility with managed services. This server sends no such',
  '    notifications.',
  'NO-EVICT (ON|OFF)',
  '    Protect this connection from client eviction.',
  'NO-TOUCH (ON|OFF)',
  '    Do not update the LRU/LFU statistics of keys that this connection accesses.',
  'PAUSE <timeout> [WRITE|ALL]',
  '    Pause all commands, or only writes, of all connections for this many',
  '    milliseconds.',
  'REPLY (ON|OFF|SKIP)',
  '    Control whether the server replies to commands on this connection.',
  'SETINFO <option> <value>',
  '    Set an attribute of the client library:',
  '    * LIB-NAME <name>',
  '    * LIB-VER <version>',
  'SETNAME <name>',
  '    Set the name of this connection.',
  'TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]',
  '         [OPTIN] [OPTOUT] [NOLOOP]',
  '    Send invalidation messages when keys that this connection has read change.',
  'TRACKINGINFO',
  '    Show the tracking state of this connection.',
  'UNBLOCK <client-id> [TIMEOUT|ERROR]',
  '    Unblock a connection, either as if it had timed out or with an error.',
  'UNPAUSE',
  '    Resume paused clients.',
];
