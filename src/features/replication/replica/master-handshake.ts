/** What a replica says to its master before the data comes. */
import type { SettingsStore } from '../../../config/settings-store.ts';
import { FAILOVER } from '../../../storage/backlog/replication-memory.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { LinkError, type Words } from './master-socket.ts';

/**
 * Valkey writes its snapshot for the version that a replica names. Without one it uses the format of 7.2, and fails at the first hash whose
 * fields have an expiry. Redis answers with an error, which does not matter.
 */
const VALKEY_VERSION = '9.0.0';

/** The master's answer to PSYNC. */
export interface SyncStart {
  /** True if a snapshot follows. */
  isFull: boolean;
  id: string;
  offset: number;
}

/** Yields the commands that are sent next, and takes one line of the answers each time. Throws LinkError. */
export type Handshake = Generator<Words[], SyncStart, string>;

export function* handshake(settings: SettingsStore, log: StreamLog, notice: (text: string) => void): Handshake {
  const pong = yield [['PING']];
  if (!/^\+|^-(NOAUTH|NOPERM|ERR operation not permitted)/.test(pong))
    throw new LinkError(`Error reply to PING from master: '${pong}'`);
  notice('Master replied to PING, replication can continue...');
  const commands = introduction(settings);
  for (const [i, [name]] of commands.entries()) {
    const answer = yield i === 0 ? commands : [];
    if (name === 'AUTH' && answer.startsWith('-')) throw new LinkError(`Unable to AUTH to MASTER: ${answer}`);
  }
  return yield* psync(log, notice);
}

function introduction(settings: SettingsStore): Words[] {
  const commands: Words[] = [];
  const [user, password] = [settings.text('masteruser'), settings.text('masterauth')];
  if (password !== '') commands.push(user === '' ? ['AUTH', password] : ['AUTH', user, password]);
  const ownPort = settings.flag('tls-replication') && settings.number('tls-port') !== 0 ? 'tls-port' : 'port';
  commands.push(['REPLCONF', 'listening-port', settings.number('replica-announce-port') || settings.number(ownPort)]);
  const ip = settings.text('replica-announce-ip');
  if (ip !== '') commands.push(['REPLCONF', 'ip-address', ip]);
  commands.push(['REPLCONF', 'capa', 'eof', 'capa', 'psync2', 'capa', 'skein']);
  commands.push(['REPLCONF', 'version', VALKEY_VERSION]);
  return commands;
}

function* psync(log: StreamLog, notice: (text: string) => void): Handshake {
  const position = log.position();
  const request = position === null ? ['?', -1] : [position.id, position.offset + 1];
  if (position === null) notice('Partial resynchronization not possible (no cached master)');
  else notice(`Trying a partial resynchronization (request ${request.join(':')}).`);
  const answer = yield [['PSYNC', ...request, ...(log.failover === FAILOVER.handingOver ? ['FAILOVER'] : [])]];
  const full = /^\+FULLRESYNC (\w{40}) (\d{1,15})$/.exec(answer);
  if (full !== null) return { isFull: true, id: full[1], offset: Number(full[2]) };
  const partial = /^\+CONTINUE(?: (\w{40}))?$/.exec(answer);
  if (partial === null || position === null) throw new LinkError(`PSYNC: ${answer}`);
  return { isFull: false, id: partial[1] ?? position.id, offset: position.offset };
}
