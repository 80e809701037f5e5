/** Commands that replicas send to their master: PSYNC, SYNC and REPLCONF. */

import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { MAX_ADDRESS_BYTES } from '../../storage/backlog/replica-table.ts';
import { FAILOVER, LINK } from '../../storage/backlog/replication-memory.ts';
import { dialectOfVersion } from '../../storage/keyspace/rdb/dialects.ts';
import { replicaClient } from './replica-client.ts';
import type { ReplicaOptions, SyncRequest } from './replica-options.ts';

const MAX_PORT = 65535;
const NO_LINK = "NOMASTERLINK Can't SYNC while not connected with my master";
const STOPPED = "NOMASTERLINK Can't SYNC while I cannot apply the data of my master";
const FAILING_OVER = "NOMASTERLINK Can't SYNC while failing over";
const FROM_MASTER = "ERR A master can't SYNC on the link to its replica";
const WITH_REGIONS = "ERR Can't SYNC with a Raft group that has several regions. Make backups with BGSAVE";
const FILTERED = 'ERR A filtered snapshot requires REPLCONF RDB-ONLY 1';

/**
 * Runs PSYNC id offset [FAILOVER]: starts a partial resynchronization after byte `offset` - 1 of the replication ID
 * `id`, or else a full synchronization.
 */
export function psync(session: Session, args: Args, reply: ReplyWriter): void {
  const offset = longArgument(args, 2, reply);
  if (Number.isNaN(offset))
    return session.server.control.log(`Replica ${session.addr} asks for synchronization but with a wrong offset`);
  if (args.count > 3 && args.equalsIgnoreCase(3, 'failover')) {
    const refusal = becomeMaster(session, args.text(1));
    if (refusal !== null) return reply.error(refusal);
  }
  synchronize(session, { id: args.text(1), position: offset - 1 }, reply);
}

/**
 * Handles PSYNC FAILOVER: promotes this replica, because its master is failing over to it and becomes its replica.
 * Returns an error or null.
 */
function becomeMaster({ server }: Session, id: string): string | null {
  const { replication, settings, control } = server;
  if (server.placement?.splitsBySlot) return 'ERR PSYNC FAILOVER not allowed in cluster mode.';
  if (!replication.follows) return "ERR PSYNC FAILOVER can't be sent to a master.";
  if (replication.isStopped) return `ERR PSYNC FAILOVER refused: ${replication.applyError.text}`;
  if (id !== replication.id) return 'ERR PSYNC FAILOVER replid must match my replid.';
  settings.change(() => new Map([['replicaof', '']]));
  control.settingsChanged(['replicaof']);
  return null;
}

export function sync(session: Session, _args: Args, reply: ReplyWriter): void {
  synchronize(session, null, reply);
}

/** Starts synchronizing a replica. Writes a reply only on error; otherwise the replica's feed sends the response. */
function synchronize(session: Session, request: SyncRequest | null, reply: ReplyWriter): void {
  // Ignore the request if the connection is already a replica.
  if (session.readsStream) return;
  if (session.peer === null) return reply.error(FROM_MASTER);
  // Replication is impossible with several Raft regions, because their changes have no total order.
  if (session.server.placement?.hasRegions) return reply.error(WITH_REGIONS);
  const { replication, features } = session.server;
  const options = replicaClient(session).options;
  if (replication.failover !== FAILOVER.none) return reply.error(FAILING_OVER);
  if (replication.follows && replication.link.state !== LINK.connected) return reply.error(NO_LINK);
  if (replication.isStopped) return reply.error(STOPPED);
  if (options.content !== 'all' && !options.isRdbOnly) return reply.error(FILTERED);
  const refusal = features.replication!.feeds[replication.isStandby ? 'forward' : 'begin'](session, options, request);
  if (refusal !== null) reply.error(refusal);
}

export function replconf(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count % 2 === 0) return reply.error(ERR.SYNTAX);
  for (let i = 1; i < args.count; i += 2) {
    if (args.equalsIgnoreCase(i, 'ack')) return acknowledge(session, args, i);
    if (args.equalsIgnoreCase(i, 'getack')) return session.states.replication?.onGetAck?.();
    const error = setOption(replicaClient(session).options, args.text(i), args.text(i + 1));
    if (error !== null) return reply.error(error);
  }
  reply.ok();
}

/** Stores one option of REPLCONF. Returns an error or null. */
function setOption(options: ReplicaOptions, name: string, value: string): string | null {
  const word = value.toLowerCase();
  switch (name.toLowerCase()) {
    case 'listening-port':
      if (!/^\d+$/.test(value) || Number(value) > MAX_PORT) return ERR.NOT_INTEGER;
      options.port = Number(value);
      return null;
    case 'ip-address':
      if (value.length > MAX_ADDRESS_BYTES)
        return `ERR REPLCONF ip-address provided by replica instance is too long: ${value.length} bytes`;
      // Reject characters that would corrupt INFO, which shows the address and which Sentinel parses.
      if (/[^!-~]|,/.test(value)) return 'ERR REPLCONF ip-address provided by replica instance is not an address';
      options.ip = value;
      return null;
    case 'capa':
      options.supportsEofMarker ||= word === 'eof';
      options.supportsPsync2 ||= word === 'psync2';
      options.isSkein ||= word === 'skein';
      options.isArchiver ||= word === 'archive';
      options.supportsDialect ||= word === 'dialect';
      options.supportsOrigin ||= word === 'origin';
      // Redis does not announce its version, but only Redis 8.0 and later offer a separate RDB channel.
      if (word === 'rdb-channel-repl') options.dialect = 'redis-8';
      return null;
    case 'version':
      // Valkey announces its version since 8.0. Skein also sends this option, for the benefit of Valkey masters.
      options.dialect = dialectOfVersion('valkey', value);
      return null;
    case 'rdb-only':
      if (value !== '0' && value !== '1') return 'ERR value is out of range, value must between 0 and 1';
      options.isRdbOnly = value === '1';
      return null;
    case 'rdb-filter-only':
      if (word !== '' && word !== 'functions') return `ERR Unsupported rdb-filter-only option: ${value}`;
      options.content = word === '' ? 'nothing' : 'functions';
      return null;
    default:
      return `ERR Unrecognized REPLCONF option: ${name}`;
  }
}

/** Runs REPLCONF ACK offset [FACK offset] [STOPPED 1]. It has no reply. */
function acknowledge(session: Session, args: Args, at: number): void {
  const feed = session.states.replication?.feed;
  const offset = Number(args.text(at + 1));
  const synced = args.count > at + 3 && args.equalsIgnoreCase(at + 2, 'fack') ? Number(args.text(at + 3)) : -1;
  const hasStopped = args.equalsIgnoreCase(args.count - 2, 'stopped');
  if (Number.isSafeInteger(offset) && Number.isSafeInteger(synced)) feed?.acknowledge(offset, synced, hasStopped);
}
