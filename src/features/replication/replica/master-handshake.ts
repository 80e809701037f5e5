/** A replica's handshake: the common PSYNC client (../psync-client.ts), the master's version, and FAILOVER. */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Writer } from '../../../engine/api/origin.ts';
import { FAILOVER } from '../../../storage/backlog/replication-memory.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import {
  dialectOfInfo,
  dialectOfVersion,
  type PeerDialectName,
  redisVersionOf,
} from '../../../storage/keyspace/rdb/dialects.ts';
import { type Dialogue, introduce, LinkError, type PsyncReply, psync, type Words } from '../psync-client.ts';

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

/** The master's answer to PSYNC, with the dialect and the writer of the stream for every kind of master. */
export interface SyncStart extends PsyncReply, Writer {
  readonly dialect: PeerDialectName;
}

type MasterVersion = Pick<SyncStart, 'dialect' | 'redisVersion'>;

/** Runs PING, AUTH, REPLCONF, HELLO and PSYNC, and returns the answer to PSYNC. */
export function* handshake(
  settings: SettingsStore,
  log: StreamLog,
  target: FailoverTarget,
  notice: (text: string) => void,
): Dialogue<SyncStart> {
  const pong = yield [['PING']];
  if (!/^\+|^-(NOAUTH|NOPERM|ERR operation not permitted)/.test(pong))
    throw new LinkError(`Error reply to PING from master: '${pong}'`);
  notice('Master replied to PING, replication can continue...');
  const password = settings.text('masterauth');
  // As in Redis, a master that refuses the options is followed nevertheless.
  yield* introduce(password === '' ? '' : settings.text('masteruser'), password, ownAddress(settings));
  const ofServer = yield* detectMasterVersion();
  const position = log.position();
  if (position === null) notice('Partial resynchronization not possible (no cached master)');
  else notice(`Trying a partial resynchronization (request ${position.id}:${position.offset + 1}).`);
  const isHandingOver = log.failover === FAILOVER.handingOver;
  const reply = yield* psync(position, isHandingOver ? (command) => promote(target, command) : undefined);
  const { dialect, origin } = reply;
  if (dialect === null) return { ...reply, ...ofServer, isForeign: true };
  return { ...reply, dialect, isForeign: origin !== null, redisVersion: origin ?? 0 };
}

/**
 * Determines the master's dialect and version with HELLO, which no ACL rule can deny. A master that does not support
 * HELLO is too old to use a newer dialect.
 */
function* detectMasterVersion(): Dialogue<MasterVersion> {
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
function* isValkey9(): Dialogue<boolean> {
  // The reply to PING marks the end of the INFO output. The first line is the bulk length, or an error.
  const lines = [yield [['INFO', 'server'], ['PING']]];
  for (let line = yield []; !/^[+-]/.test(line); line = yield []) {
    if (lines.push(line) > MAX_REPLY_ITEMS) throw new LinkError('the reply to INFO is too long');
  }
  return dialectOfInfo(lines.join('\n')) === 'valkey-9';
}

/** Returns the REPLCONF options that tell the master where this replica listens. */
function ownAddress(settings: SettingsStore): Words[] {
  const ownPort = settings.flag('tls-replication') && settings.number('tls-port') !== 0 ? 'tls-port' : 'port';
  const options: Words[] = [['listening-port', settings.number('replica-announce-port') || settings.number(ownPort)]];
  const ip = settings.text('replica-announce-ip');
  if (ip !== '') options.push(['ip-address', ip]);
  return options;
}

/**
 * Sends the PSYNC `command` with the option FAILOVER, and returns the reply. The rejection of a retry does not prove
 * that the first request had no effect, because the target may have failed over again since.
 */
function* promote(target: FailoverTarget, command: Words): Dialogue<string> {
  const isRetry = target.requests++ > 0;
  const line = yield [[...command, 'FAILOVER']];
  if (isRetry && IS_MASTER.test(line)) return yield [command];
  if (!isRetry && IS_NOT_PROMOTED.test(line)) target.requests = 0;
  return line;
}
