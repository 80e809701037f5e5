/** PING, ECHO, AUTH, HELLO, SELECT, RESET and QUIT. */

import { DEFAULT_USER } from '../../engine/acl/users.ts';
import { ERR } from '../../engine/api/errors.ts';
import { databaseArgument } from '../../engine/api/integer-arguments.ts';
import { authenticate, WRONG_PASSWORD } from '../../engine/api/session/authentication.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { CLIENT_FLAG } from '../../engine/stats/client-records.ts';
import { modeName } from '../../engine/stats/info-source.ts';
import { replyModules } from '../../engine/stats/modules.ts';
import type { Args } from '../../resp/args.ts';
import { parseInteger, parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import {
  BAD_CLIENT_NAME,
  CLIENT_TEXT_TOO_LONG,
  isPrintable,
  MAX_CLIENT_TEXT_BYTES,
  setClientName,
} from './client-text.ts';
import { clearTracking } from './client-tracking.ts';

const STUCK_RETRY_MS = 250;
const NO_PASSWORD_SET =
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?';
const HELLO_NOAUTH =
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time';

/**
 * Replies to PING from a RESP2 client in subscribed mode. Such a client expects only arrays, so the reply is ['pong',
 * message].
 */
function pingSubscriber(args: Args, reply: ReplyWriter): void {
  reply.array(2);
  reply.bulkText('pong');
  if (args.count === 2) reply.bulk(args.buf, args.starts[1], args.ends[1]);
  else reply.bulkText('');
}

function pong(session: Session, args: Args, reply: ReplyWriter): void {
  if (session.isSubscriber && session.resp === 2) pingSubscriber(args, reply);
  else if (args.count === 2) reply.bulk(args.buf, args.starts[1], args.ends[1]);
  else reply.simple('PONG');
}

/**
 * Runs PING. A client's PING waits while another thread is stuck (rule "stuck workers"); a PING in a script, in a
 * transaction or from a master does not.
 */
export function ping(session: Session, args: Args, reply: ReplyWriter): void {
  const { server, isExecuting, user } = session;
  if (args.count > 2) reply.error("ERR wrong number of arguments for 'ping' command");
  else if (isExecuting || user === server.users.server || !server.control.isStuck()) pong(session, args, reply);
  else server.blocked.runAgainAfter(session, args, STUCK_RETRY_MS, pong);
}

export function echo(_session: Session, args: Args, reply: ReplyWriter): void {
  reply.bulk(args.buf, args.starts[1], args.ends[1]);
}

/**
 * Authenticates with the user name and password at these argument indexes. A `nameIndex` of 0 means the default user.
 */
function authenticateBy(session: Session, args: Args, nameIndex: number, passwordIndex: number): boolean {
  const name = nameIndex === 0 ? DEFAULT_USER : args.text(nameIndex);
  return authenticate(session, name, args.bytes(passwordIndex), args.text(0));
}

export function auth(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(ERR.SYNTAX);
  const { users } = session.server;
  if (args.count === 2 && users.default.hasNoPassword) return reply.error(NO_PASSWORD_SET);
  const fits = args.count === 2 ? authenticateBy(session, args, 0, 1) : authenticateBy(session, args, 1, 2);
  if (fits) reply.ok();
  else reply.error(WRONG_PASSWORD);
}

/**
 * Parses the options of HELLO. Returns the argument indexes of the AUTH user name and of the SETNAME value (0 if
 * absent), or an error message.
 */
function parseHello(args: Args): { user: number; name: number } | string {
  let user = 0;
  let name = 0;
  for (let i = 2; i < args.count; i++) {
    const more = args.count - 1 - i;
    if (args.equalsIgnoreCase(i, 'auth') && more >= 2) {
      user = i + 1;
      i += 2;
    } else if (args.equalsIgnoreCase(i, 'setname') && more >= 1) {
      name = ++i;
      if (!isPrintable(args, name)) return BAD_CLIENT_NAME;
      if (args.length(name) > MAX_CLIENT_TEXT_BYTES) return CLIENT_TEXT_TOO_LONG;
    } else {
      return `ERR Syntax error in HELLO option '${args.text(i)}'`;
    }
  }
  return { user, name };
}

export function hello(session: Session, args: Args, reply: ReplyWriter): void {
  let version = 0;
  if (args.count >= 2) {
    version = parseLong(args.buf, args.starts[1], args.ends[1]);
    if (Number.isNaN(version)) return reply.error('ERR Protocol version is not an integer or out of range');
    if (version !== 2 && version !== 3) return reply.error('NOPROTO unsupported protocol version');
  }
  const options = parseHello(args);
  if (typeof options === 'string') return reply.error(options);
  if (options.user > 0 && !authenticateBy(session, args, options.user, options.user + 1))
    return reply.error(WRONG_PASSWORD);
  if (!session.authenticated) return reply.error(HELLO_NOAUTH);
  if (options.name > 0) setClientName(session, args.text(options.name));
  if (version !== 0) setProtocol(session, version === 3 ? 3 : 2, reply);
  replyHello(session, reply);
}

function setProtocol(session: Session, resp: 2 | 3, reply: ReplyWriter): void {
  session.resp = resp;
  reply.resp = resp;
  session.server.clients.setResp(session.record, resp);
}

function replyHello(session: Session, reply: ReplyWriter): void {
  const zone = session.server.settings.text('availability-zone');
  reply.map(zone === '' ? 7 : 8);
  reply.bulkText('server');
  reply.bulkText('redis');
  reply.bulkText('version');
  reply.bulkText(session.server.settings.text('redis-version'));
  reply.bulkText('proto');
  reply.integer(session.resp);
  reply.bulkText('id');
  reply.integer(session.id);
  reply.bulkText('mode');
  reply.bulkText(modeName(session.server, session.nodePort >= 0));
  reply.bulkText('role');
  reply.bulkText('master');
  reply.bulkText('modules');
  replyModules(session.server, reply);
  if (zone === '') return;
  reply.bulkText('availability_zone');
  reply.bulkText(zone);
}

export function select(session: Session, args: Args, reply: ReplyWriter): void {
  if (session.server.placement?.splitsBySlot && Math.abs(parseInteger(args.buf, args.starts[1], args.ends[1])) > 0)
    return reply.error('ERR SELECT is not allowed in cluster mode');
  const db = databaseArgument(args, 1, session.server.databases, reply);
  if (Number.isNaN(db)) return;
  session.db = db;
  reply.ok();
}

export function reset(session: Session, _args: Args, reply: ReplyWriter): void {
  session.server.pushes.leave(session);
  session.server.clients.subscribed(session.record, 0, 0, 0);
  session.reset();
  setProtocol(session, 2, reply);
  const clients = session.server.clients;
  clients.describe(session.record, { name: '' });
  clients.setUser(session.record, session.user.name, session.user.number);
  const { noEvict, noTouch, readsReplica, monitor } = CLIENT_FLAG;
  clients.setFlag(session.record, noEvict | noTouch | readsReplica | monitor, false);
  clearTracking(session);
  reply.simple('RESET');
}

export function quit(session: Session, _args: Args, reply: ReplyWriter): void {
  session.closeAfterReply = true;
  // Mark the client as closing, so that other clients can no longer redirect invalidation messages to it.
  session.server.clients.setFlag(session.record, CLIENT_FLAG.closing, true);
  reply.ok();
}
