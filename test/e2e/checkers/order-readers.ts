/** The ways in which a client can observe the writes of the order checker (pipeline-order.ts). */
import { mkdtempSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import type { Reply } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import type { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { currentPosition, readFeed } from '../replication/feed-pages.ts';
import { untilShown } from '../replication/info-waits.ts';
import { type Chain, MANY_WORKERS, type Observation, type Reader } from './pipeline-order.ts';

/** With `connection-routing even`, the connections of a kind of reader are on different workers. */
const CONNECTIONS = 4;
const CHANGES_PER_CONNECTION = 32;
/** For the kinds of reads that take much longer. */
const FEW_CHANGES = 8;
const READS_PER_PIPELINE = 4;
/** The number of rounds of the writers whose events are checked. */
const CHANGES_IN_EVENTS = 1000;
/** Each file shows a change of each of the eight writers, so this is two or three files. */
const CHANGES_IN_FILES = 16;

const GET_KEYS = "local values = {} for i, key in ipairs(KEYS) do values[i] = redis.call('GET', key) end return values";
const GET_ARGUMENTS = GET_KEYS.replace('KEYS', 'ARGV');

interface ReadCommands {
  readonly isAtomic: boolean;
  readonly changes?: number;
  /** Reads the keys in the given order, once or repeatedly, and returns all values in that order. */
  read(client: RespClient, keys: readonly string[]): Promise<Reply>;
}

const gets = (keys: readonly string[]): Command[] => keys.map((key) => ['GET', key]);
const repeated = (commands: readonly Command[]): Command[] => Array(READS_PER_PIPELINE).fill(commands).flat();

const READS = {
  'single commands': {
    isAtomic: false,
    changes: FEW_CHANGES,
    async read(client, keys) {
      const values: Reply[] = [];
      for (const key of keys) values.push(await client.must('GET', key));
      return values;
    },
  },
  'a pipeline of reads': { isAtomic: false, read: (client, keys) => client.pipeline(repeated(gets(keys))) },
  // A pipeline with a write always takes tickets, and is sorted itself.
  'a pipeline with a write': {
    isAtomic: false,
    read: async (client, keys) => (await client.pipeline([['INCR', 'reads'], ...repeated(gets(keys))])).slice(1),
  },
  MGET: { isAtomic: true, read: (client, keys) => client.must('MGET', ...keys) },
  'a pipeline of MGET': {
    isAtomic: true,
    read: async (client, keys) => (await client.pipeline(repeated([['MGET', ...keys]]))).flat(),
  },
  EXEC: {
    isAtomic: true,
    read: async (client, keys) => (await client.pipeline([['MULTI'], ...gets(keys), ['EXEC']])).at(-1)!,
  },
  'a script with declared keys': {
    isAtomic: true,
    read: (client, keys) => client.must('EVAL', GET_KEYS, keys.length, ...keys),
  },
  // The script starts with the latch of its only declared key, and needs the other latches later.
  'a script with undeclared keys': {
    isAtomic: true,
    read: (client, keys) => client.must('EVAL', GET_ARGUMENTS, 1, keys[0], ...keys),
  },
  'CLIENT SNAPSHOT': {
    isAtomic: true,
    changes: FEW_CHANGES,
    async read(client, keys) {
      await client.must('CLIENT', 'SNAPSHOT', 'ON');
      return (await client.pipeline([...gets(keys), ['CLIENT', 'SNAPSHOT', 'OFF']])).slice(0, -1);
    },
  },
} satisfies Record<string, ReadCommands>;

export type ReadKind = keyof typeof READS;
export const READ_KINDS = Object.keys(READS) as ReadKind[];

/** Divides the values of repeated reads of a chain, each from its last key to its first, into observations. */
export function observationsOf(chain: Chain, reply: unknown): Observation[] {
  const isValue = (value: unknown): boolean => value === null || typeof value === 'string';
  if (!Array.isArray(reply) || reply.length < chain.length || !reply.every(isValue))
    throw new Error(`a read has returned ${JSON.stringify(reply)}`);
  const observations: Observation[] = [];
  for (let at = 0; at < reply.length; at += chain.length) {
    const values = reply.slice(at, at + chain.length).map(Number);
    observations.push({ chain, values: values.reverse() });
  }
  return observations;
}

async function readEach(client: RespClient, kind: ReadKind, chains: readonly Chain[]): Promise<Observation[]> {
  const observations: Observation[] = [];
  for (const chain of chains)
    observations.push(...observationsOf(chain, await READS[kind].read(client, chain.toReversed())));
  return observations;
}

/** Returns readers that have a connection each, and use the `kinds` in turn. Each connection first sends `setup`. */
export function commandReaders(server: ServerProcess, kinds: readonly ReadKind[], setup?: Command): Promise<Reader[]> {
  const open = async (kind: ReadKind): Promise<Reader> => {
    const client = await server.connect();
    if (setup !== undefined) await client.must(...setup);
    const { isAtomic, changes = CHANGES_PER_CONNECTION }: ReadCommands = READS[kind];
    return { isAtomic, changes, read: (chains) => readEach(client, kind, chains), close: () => client.close() };
  };
  return Promise.all(Array.from({ length: CONNECTIONS }, (_, i) => open(kinds[i % kinds.length])));
}

/** Starts a replica of `master`, and waits until it is in sync. */
export async function startReplica(servers: ServerGroup, master: ServerProcess, command = SKEIN) {
  const replica = await servers.start({
    command,
    options: { replicaof: ['127.0.0.1', master.port], 'repl-diskless-sync-delay': 0 },
    skeinOptions: { ...MANY_WORKERS, workers: 2 },
  });
  await untilShown(await replica.connect(), /master_link_status:up/);
  return replica;
}

/** Starts a replica of `master`, and returns readers of the replica. */
export async function replicaReaders(servers: ServerGroup, master: ServerProcess): Promise<Reader[]> {
  return commandReaders(await startReplica(servers, master), ['MGET', 'a pipeline of reads']);
}

/** Returns a reader that makes `replica` load a new snapshot of `master` before each read. */
export async function resyncReader(replica: ServerProcess, master: ServerProcess): Promise<Reader> {
  const client = await replica.connect();
  const read = async (chains: readonly Chain[]): Promise<Observation[]> => {
    await client.must('REPLICAOF', 'NO', 'ONE');
    await client.must('REPLICAOF', '127.0.0.1', master.port);
    await untilShown(client, /master_link_status:up/);
    return readEach(client, 'MGET', chains);
  };
  return { isAtomic: true, changes: CHANGES_IN_FILES, read, close: () => client.close() };
}

/** Returns a reader that applies the entries of the change feed to a map. The feed must be enabled. */
export async function feedReader(server: ServerProcess): Promise<Reader> {
  const client = await server.connect();
  let position = await currentPosition(client);
  const values = new Map<string, number>();
  const read = async (chains: readonly Chain[]): Promise<Observation[]> => {
    const [next, entries] = await readFeed(client, position, 'MATCH', 'race*');
    position = next;
    return entries.flatMap(([, changes]) => {
      for (const [, , [name, ...pairs]] of changes)
        for (let i = 0; name.endsWith('SET') && i < pairs.length; i += 2) values.set(pairs[i], Number(pairs[i + 1]));
      const changed = chains.filter((chain) => chain.includes(changes[0][1][0]));
      return changed.map((chain) => ({ chain, values: chain.map((key) => values.get(key) ?? 0) }));
    });
  };
  return { isAtomic: true, changes: CHANGES_IN_EVENTS, read, close: () => client.close() };
}

/** Enables keyspace events, and returns a reader that derives each key's value from the number of its `set` events. */
export async function eventReader(server: ServerProcess): Promise<Reader> {
  const client = await server.connect(3);
  await client.must('CONFIG', 'SET', 'notify-keyspace-events', 'E$');
  // SUBSCRIBE has no reply in RESP3, only a push.
  client.send('SUBSCRIBE __keyevent@0__:set\r\n');
  await client.must('PING');
  const counts = new Map<string, number>();
  const read = async (chains: readonly Chain[]): Promise<Observation[]> => {
    await client.must('PING');
    return client.pushes.splice(0).flatMap(({ items }) => {
      const key = String(items[2]);
      counts.set(key, (counts.get(key) ?? 0) + 1);
      const changed = chains.filter((chain) => chain.includes(key));
      return changed.map((chain) => ({ chain, values: chain.map((one) => counts.get(one) ?? 0) }));
    });
  };
  return { isAtomic: true, changes: CHANGES_IN_EVENTS, read, close: () => client.close() };
}

/** Returns a reader that runs BGSAVE, and starts another server from each saved file. */
export async function savedFileReader(servers: ServerGroup, server: ServerProcess): Promise<Reader> {
  const saver = await server.connect();
  const read = async (chains: readonly Chain[]): Promise<Observation[]> => {
    await saver.must('BGSAVE');
    await untilShown(saver, /rdb_bgsave_in_progress:0/);
    const directory = mkdtempSync(join(server.directory, 'copy-'));
    renameSync(join(server.directory, 'dump.rdb'), join(directory, 'dump.rdb'));
    const copy = await servers.start({ command: SKEIN, directory, skeinOptions: { workers: 1, shards: 1 } });
    const observations = await readEach(await copy.connect(), 'MGET', chains);
    await copy.kill();
    return observations;
  };
  return { isAtomic: true, changes: CHANGES_IN_FILES, read, close: () => saver.close() };
}
