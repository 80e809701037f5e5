/** REPLICAOF, ROLE and FAILOVER. */

import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { FAILOVER, LINK } from '../../storage/backlog/replication-memory.ts';

const MAX_PORT = 65535;
/** The names that ROLE shows, indexed by LINK. */
const LINK_STATES = ['connect', 'connecting', 'sync', 'connected', 'connect', 'handshake'];

/**
 * Runs REPLICAOF. The setting is stored immediately, because CONFIG REWRITE may follow in the same transaction. The
 * role change itself is applied shortly afterwards.
 */
export function replicaof(session: Session, args: Args, reply: ReplyWriter): void {
  const { settings, control } = session.server;
  if (session.server.replication.failover !== FAILOVER.none)
    return reply.error('ERR REPLICAOF not allowed while failing over.');
  const isMaster = args.equalsIgnoreCase(1, 'no') && args.equalsIgnoreCase(2, 'one');
  const port = isMaster ? 0 : longArgument(args, 2, reply, 'ERR Invalid master port');
  if (Number.isNaN(port)) return;
  if (port < 0 || port > MAX_PORT) return reply.error('ERR Invalid master port');
  if (!isMaster && !/^\S+$/.test(args.text(1))) return reply.error('ERR Invalid master host');
  const master = isMaster ? '' : `${args.text(1)} ${port}`;
  if (master !== '' && master === settings.text('replicaof'))
    return reply.simple('OK Already connected to specified master');
  if (!settings.tryChange(() => new Map([['replicaof', master]]))) return reply.error('ERR Invalid master host');
  if (session.isExecuting) session.deferSettings({ names: ['replicaof'], steps: [{ name: 'replicaof', undo() {} }] });
  else control.settingsChanged(['replicaof']);
  reply.ok();
}

interface FailoverOptions {
  host: string;
  port: number;
  timeoutMs: number;
  force: boolean;
}

/** Reads the options of FAILOVER. Returns null after it has written an error. */
function failoverOptions(args: Args, reply: ReplyWriter): FailoverOptions | null {
  const options: FailoverOptions = { host: '', port: 0, timeoutMs: 0, force: false };
  for (let i = 1; i < args.count; i++) {
    if (args.equalsIgnoreCase(i, 'timeout') && i + 1 < args.count && options.timeoutMs === 0) {
      options.timeoutMs = longArgument(args, ++i, reply);
      if (Number.isNaN(options.timeoutMs)) return null;
      if (options.timeoutMs <= 0) return fail(reply, 'ERR FAILOVER timeout must be greater than 0');
    } else if (args.equalsIgnoreCase(i, 'to') && i + 2 < args.count && options.host === '') {
      options.host = args.text(i + 1);
      i += 2;
      options.port = longArgument(args, i, reply);
      if (Number.isNaN(options.port)) return null;
    } else if (args.equalsIgnoreCase(i, 'force') && !options.force) options.force = true;
    else return fail(reply, ERR.SYNTAX);
  }
  return options;
}

function fail(reply: ReplyWriter, error: string): null {
  return reply.reject(error, null);
}

export function failover(session: Session, args: Args, reply: ReplyWriter): void {
  const { server } = session;
  const { replication, control } = server;
  const isUnderWay = replication.failover !== FAILOVER.none;
  if (args.count === 2 && args.equalsIgnoreCase(1, 'abort')) {
    if (!isUnderWay) return reply.error('ERR No failover in progress.');
    return control.ask(session, { kind: 'failover', order: null });
  }
  const options = failoverOptions(args, reply);
  if (options === null) return;
  const { host, port, timeoutMs, force } = options;
  if (isUnderWay) return reply.error('ERR FAILOVER already in progress.');
  if (replication.follows) return reply.error('ERR FAILOVER is not valid when server is a replica.');
  const replicas = replication.replicas.candidates();
  if (replicas.length === 0) return reply.error('ERR FAILOVER requires connected replicas.');
  if (force && (timeoutMs === 0 || host === ''))
    return reply.error('ERR FAILOVER with force option requires both a timeout and target HOST and IP.');
  const named = replicas.filter((one) => host === '' || (one.ip === host && one.port === port));
  if (named.length === 0) return reply.error('ERR FAILOVER target HOST and PORT is not a replica.');
  if (host !== '' && !named[0].isOnline) return reply.error('ERR FAILOVER target replica is not online.');
  if (!force && named.every(({ lacksWrites }) => lacksWrites))
    return reply.error(
      'ERR FAILOVER would lose data that needs another dialect, or a module that the replica may lack. See repl-dialect, or use FORCE.',
    );
  const candidates = named.map(({ client, ip, port: own }) => ({ client, address: `${ip} ${own}` }));
  control.ask(session, { kind: 'failover', order: { candidates, timeoutMs, force } });
}

/** Runs ROLE. A master lists only its online replicas, and a replica shows the offset -1 while it is not connected. */
export function role({ server }: Session, _args: Args, reply: ReplyWriter): void {
  const { replication, settings } = server;
  if (settings.text('replicaof') !== '') {
    const [host, port] = settings.text('replicaof').split(' ');
    reply.array(5);
    reply.bulkText('slave');
    reply.bulkText(host);
    reply.integer(Number(port));
    reply.bulkText(LINK_STATES[replication.link.state]);
    return reply.integer(replication.link.state === LINK.connected ? replication.stats().head : -1);
  }
  const replicas = replication.replicas.candidates().filter(({ isOnline }) => isOnline);
  reply.array(3);
  reply.bulkText('master');
  reply.integer(server.replication.stats().head);
  reply.array(replicas.length);
  for (const { ip, port, acked } of replicas) reply.bulkTexts([ip, String(port), String(Math.max(acked, 0))]);
}
