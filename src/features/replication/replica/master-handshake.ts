/** The replication handshake: the commands that a replica sends to its master before the data transfer begins. */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Writer } from '../../../engine/api/origin.ts';
import { FAILOVER } from '../../../storage/backlog/replication-memory.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import {
  dialectOfInfo,
  dialectOfVersion,
  isPeerDialectName,
  type PeerDialectName,
  redisVersionOf,
} from '../../../storage/keyspace/rdb/dialects.ts';
import { LinkError, type Words } from './master-socket.ts';

/**
 * The version sent with REPLCONF VERSION. Valkey writes its snapshot for the version that a replica announces. Without
 * one it uses the 7.2 format, and fails at the first hash with field expiry times. Redis replies with an error, which
 * is ignored.
 */
const VALKEY_VERSION = '9.0.0';
/** With extended-redis-compatibility, Valkey identifies itself in HELLO as this version of Redis. */
const VERSION_OF_DISGUISED_VALKEY = '7.2.4';
/** The bound for the replies to HELLO and INFO. HELLO lists the modules, with about ten items for each. */
const MAX_REPLY_ITEMS = 10_000;
/** The reply to PSYNC FAILOVER of a server that is a master already. */
const IS_MASTER = /^-ERR PSYNC FAILOVER can't be sent to a (master|primary)/;
/** The errors that precede a promotion. Others, such as NOMASTERLINK, can also follow one. */
const IS_NOT_PROMOTED = /^-(ERR (PSYNC FAILOVER|unknown command|wrong number)|NOPERM|NOAUTH|LOADING|BUSY|MASTERDOWN)/;

/** What a master knows about the target of its FAILOVER, across connections. */
export interface FailoverTarget {
  /** The number of PSYNC FAILOVER requests that may have promoted the target. */
  requests: number;
}

/** The master's answer to PSYNC. */
export interface SyncStart extends Writer {
  /** True if a snapshot follows. */
  isFull: boolean;
  id: string;
  offset: number;
  /** The dialect of the master's stream. */
  dialect: PeerDialectName;
}

type MasterVersion = Pick<SyncStart, 'dialect' | 'redisVersion'>;

/**
 * A generator that yields the next commands to send, and is resumed with one reply line at a time. Throws LinkError.
 */
export type Handshake = Generator<Words[], SyncStart, string>;

/** Runs PING, AUTH, REPLCONF, HELLO and PSYNC, and returns the answer to PSYNC. Empty lines must not be passed in. */
export function* handshake(
  settings: SettingsStore,
  log: StreamLog,
  target: FailoverTarget,
  notice: (text: string) => void,
): Handshake {
  const pong = yield [['PING']];
  if (!/^\+|^-(NOAUTH|NOPERM|ERR operation not permitted)/.test(pong))
    throw new LinkError(`Error reply to PING from master: '${pong}'`);
  notice('Master replied to PING, replication can continue...');
  const commands = introduction(settings);
  for (const [i, [name]] of commands.entries()) {
    const answer = yield i === 0 ? commands : [];
    if (name === 'AUTH' && answer.startsWith('-')) throw new LinkError(`Unable to AUTH to MASTER: ${answer}`);
  }
  return yield* psync(log, target, yield* detectMasterVersion(), notice);
}

/**
 * Determines the master's dialect and version with HELLO, which no ACL rule can deny. A master that does not support
 * HELLO is too old to use a newer dialect.
 */
function* detectMasterVersion(): Generator<Words[], MasterVersion, string> {
  const texts: string[] = [];
  for (let left = 1, lines = 0; left > 0; left--) {
    if (lines === MAX_REPLY_ITEMS) throw new LinkError('the reply to HELLO is too long');
    const line = yield lines++ === 0 ? [['HELLO']] : [];
    if (/^\*\d+$/.test(line)) left += Number(line.slice(1));
    // Read a payload line only for a non-empty bulk string, because empty lines are filtered out before they reach the
    // handshake.
    else if (/^\$[1-9]/.test(line)) texts.push(yield []);
  }
  const field = (name: string): string => texts[texts.indexOf(name) + 1] ?? '';
  const [server, version] = [field('server'), field('version')];
  if (version === VERSION_OF_DISGUISED_VALKEY && (yield* isValkey9())) return { dialect: 'valkey-9', redisVersion: 0 };
  return { dialect: dialectOfVersion(server, version), redisVersion: redisVersionOf(server, version) };
}

/**
 * Sends INFO, in which Valkey always identifies itself, and returns true for the dialect of Valkey 9. Returns false if
 * the master rejects INFO.
 */
function* isValkey9(): Generator<Words[], boolean, string> {
  // The reply to PING marks the end of the INFO output. The first line is the bulk length, or an error.
  const lines = [yield [['INFO', 'server'], ['PING']]];
  for (let line = yield []; !/^[+-]/.test(line); line = yield []) {
    if (lines.push(line) > MAX_REPLY_ITEMS) throw new LinkError('the reply to INFO is too long');
  }
  return dialectOfInfo(lines.join('\n')) === 'valkey-9';
}

function introduction(settings: SettingsStore): Words[] {
  const commands: Words[] = [];
  const [user, password] = [settings.text('masteruser'), settings.text('masterauth')];
  if (password !== '') commands.push(user === '' ? ['AUTH', password] : ['AUTH', user, password]);
  const ownPort = settings.flag('tls-replication') && settings.number('tls-port') !== 0 ? 'tls-port' : 'port';
  commands.push(['REPLCONF', 'listening-port', settings.number('replica-announce-port') || settings.number(ownPort)]);
  const ip = settings.text('replica-announce-ip');
  if (ip !== '') commands.push(['REPLCONF', 'ip-address', ip]);
  // Split the capabilities over two commands: a master silently closes the connection of an unauthenticated client that
  // sends more than ten arguments.
  commands.push(['REPLCONF', 'capa', 'eof', 'capa', 'psync2', 'capa', 'skein', 'capa', 'dialect']);
  commands.push(['REPLCONF', 'capa', 'origin']);
  commands.push(['REPLCONF', 'version', VALKEY_VERSION]);
  return commands;
}

/**
 * Sends PSYNC and parses the reply. A Skein master states the stream's dialect and origin in the reply. For other
 * masters, the values in `ofServer` are used.
 */
function* psync(
  log: StreamLog,
  target: FailoverTarget,
  ofServer: MasterVersion,
  notice: (text: string) => void,
): Handshake {
  const position = log.position();
  const request = position === null ? ['?', -1] : [position.id, position.offset + 1];
  if (position === null) notice('Partial resynchronization not possible (no cached master)');
  else notice(`Trying a partial resynchronization (request ${request.join(':')}).`);
  const command = ['PSYNC', ...request];
  const line = log.failover === FAILOVER.handingOver ? yield* promote(target, command) : yield [command];
  const [end = '', dialect = '', origin] = / (\S+?)(?: origin=(\d{1,3}))?$/.exec(line) ?? [];
  const isNamed = line.startsWith('+') && isPeerDialectName(dialect);
  const answer = isNamed ? line.slice(0, -end.length) : line;
  const writer = isNamed
    ? { dialect, isForeign: origin !== undefined, redisVersion: Number(origin ?? 0) }
    : { ...ofServer, isForeign: true };
  const full = /^\+FULLRESYNC (\w{40}) (\d{1,15})$/.exec(answer);
  if (full !== null) return { isFull: true, id: full[1], offset: Number(full[2]), ...writer };
  const partial = /^\+CONTINUE(?: (\w{40}))?$/.exec(answer);
  if (partial === null || position === null) throw new LinkError(`PSYNC: ${answer}`);
  return { isFull: false, id: partial[1] ?? position.id, offset: position.offset, ...writer };
}

/**
 * Sends the PSYNC `command` with the option FAILOVER, and returns the reply. The rejection of a retry does not prove
 * that the first request had no effect, because the target may have failed over again since.
 */
function* promote(target: FailoverTarget, command: Words): Generator<Words[], string, string> {
  const isRetry = target.requests++ > 0;
  const line = yield [[...command, 'FAILOVER']];
  if (isRetry && IS_MASTER.test(line)) return yield [command];
  if (!isRetry && IS_NOT_PROMOTED.test(line)) target.requests = 0;
  return line;
}
