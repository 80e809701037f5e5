/** Every way in which a command can reach the engine, for execution-paths.test.ts. */

import { createServer } from '../../../src/embedded/embedded-server.ts';
import { freePort } from '../../support/free-port.ts';
import { RespClient } from '../../support/resp-client.ts';
import { type ServerCommand, SKEIN } from '../../support/server-command.ts';
import type { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { HttpServer } from '../http/http-server.ts';
import { withPatientSenders } from './patient-senders.ts';

export type Words = [string, ...string[]];

/** A running server, and one way to make it run commands. */
export interface Sender {
  /** The port of the server whose statistics must show the commands. */
  readonly port: number;
  /** Returns when that server has run all the commands. */
  send(commands: Words[]): Promise<unknown>;
}

export interface Way {
  readonly name: string;
  /** True if Redis also supports this way of sending commands and must pass the same checks. */
  readonly isInRedis?: boolean;
  /** True if only writes can be sent this way. */
  readonly onlyWrites?: boolean;
  /** Returns the command that SLOWLOG shows instead of a nested command with a large reply. */
  outerCommand?(words: Words): Words;
  open(command: ServerCommand): Promise<Sender>;
}

type Send = (client: RespClient, commands: Words[], other: RespClient) => Promise<unknown>;

const SCRIPT = 'redis.pcall(unpack(ARGV))';
const LIBRARY = `#!lua name=library\nredis.register_function('run', function(_, ARGV) ${SCRIPT} end)`;
const ALL_SLOTS: Words = ['CLUSTER', 'ADDSLOTSRANGE', '0', '16383'];

const asScript = (words: Words): Words => ['EVAL', SCRIPT, '1', words[1], ...words];
const asFunction = (words: Words): Words => ['FCALL', 'run', '1', words[1], ...words];
const byScript: Send = (client, commands) => client.pipeline(commands.map(asScript));
const byFunction: Send = (client, commands) =>
  client.pipeline([['FUNCTION', 'LOAD', 'REPLACE', LIBRARY], ...commands.map(asFunction)]);
const oneByOne: Send = async (client, commands) => {
  for (const words of commands) await client.callRaw(words);
};
const pipelined: Send = (client, commands) => client.pipelineRaw(commands);
const inTransaction: Send = (client, commands) => client.pipelineRaw([['MULTI'], ...commands, ['EXEC']]);

/** Waits until a client of the server is blocked or paused. */
function someoneWaits(other: RespClient): Promise<void> {
  return waitUntil('a client waits', async () => / flags=b/.test(String(await other.must('CLIENT', 'LIST'))));
}

const paused: Send = async (client, commands, other) => {
  for (const words of commands) {
    await other.must('CLIENT', 'PAUSE', 600_000, 'WRITE');
    const reply = client.callRaw(words);
    await someoneWaits(other);
    await other.must('CLIENT', 'UNPAUSE');
    await reply;
  }
};

/** Returns the ways. `closers` gets a function for each embedded server, which the caller must call at the end. */
export function waysToSend(servers: ServerGroup, closers: (() => Promise<unknown>)[]): Way[] {
  const start = (command: ServerCommand, skeinOptions = {}) =>
    servers.start({
      command,
      options: { 'repl-diskless-sync-delay': 0 },
      skeinOptions: { workers: 1, shards: 16, ...skeinOptions },
    });
  const byClient =
    (send: Send) =>
    async (command: ServerCommand): Promise<Sender> => {
      const server = await start(command);
      const [client, other] = [await server.connect(), await server.connect()];
      return { port: server.port, send: (commands) => send(client, commands, other) };
    };
  const byRing = async (): Promise<Sender> => {
    const skeinOptions = { workers: 2, shards: 16, 'cross-shard': 'ring' };
    const server = await servers.start({ ...withPatientSenders(), skeinOptions });
    const client = await server.connect();
    return { port: server.port, send: (commands) => client.pipelineRaw(commands) };
  };
  const byMaster =
    (send: Send) =>
    async (command: ServerCommand): Promise<Sender> => {
      const [master, replica] = await Promise.all([start(command), start(command)]);
      const [client, other] = [await master.connect(), await replica.connect()];
      await other.must('REPLICAOF', '127.0.0.1', master.port);
      await waitUntil('the sync', async () => String(await other.must('INFO')).includes('master_link_status:up'));
      return {
        port: replica.port,
        send: (commands) => send(client, commands, other).then(() => client.must('WAIT', 1, 0)),
      };
    };
  const byLibrary = (ownThread: boolean, isAsync: boolean) => async (): Promise<Sender> => {
    const server = await createServer({ ownThread, shards: 16 });
    closers.push(() => server.close());
    const { db } = server;
    // `db.get` has a fast path.
    const call = async (words: Words) =>
      isAsync ? db.async.call(words) : words[0] === 'GET' ? db.get(words[1]) : db.call(words);
    return { port: server.port, send: (commands) => Promise.allSettled(commands.map(call)) };
  };
  const byHttp = async (): Promise<Sender> => {
    const httpPort = await freePort();
    const server = new HttpServer(await start(SKEIN, { 'http-port': httpPort }), httpPort);
    return { port: server.process.port, send: (commands) => server.run(...commands) };
  };
  const inMode = (options: (peerPort: number) => object, setUp: Words) => async (): Promise<Sender> => {
    const server = await start(SKEIN, options(await freePort()));
    const client = await server.connect();
    await client.call(...setUp);
    await waitUntil('the first write', async () => (await client.call('DEL', 'none')) === 0);
    return { port: server.port, send: (commands) => client.pipelineRaw(commands) };
  };
  const raft = inMode((port) => ({ raft: 'yes', 'raft-port': port }), ['PING']);
  const cluster = inMode((port) => ({ 'cluster-enabled': 'yes', 'cluster-port': port }), ALL_SLOTS);
  let onceNumber = 0;
  const once: Send = (client, commands) =>
    client.pipeline(commands.flatMap((words) => [['CLIENT', 'ONCE', 'session', ++onceNumber], words]));
  return [
    { name: 'one command at a time', isInRedis: true, open: byClient(oneByOne) },
    { name: 'a pipeline', isInRedis: true, open: byClient(pipelined) },
    { name: 'MULTI', isInRedis: true, outerCommand: () => ['EXEC'], open: byClient(inTransaction) },
    { name: 'a script', isInRedis: true, outerCommand: asScript, open: byClient(byScript) },
    { name: 'a function', isInRedis: true, outerCommand: asFunction, open: byClient(byFunction) },
    { name: 'after CLIENT PAUSE', isInRedis: true, onlyWrites: true, open: byClient(paused) },
    { name: 'from a master', isInRedis: true, onlyWrites: true, open: byMaster(pipelined) },
    { name: 'MULTI from a master', isInRedis: true, onlyWrites: true, open: byMaster(inTransaction) },
    { name: 'CLIENT ONCE', onlyWrites: true, open: byClient(once) },
    { name: 'through a ring', open: byRing },
    { name: 'at a Raft leader', open: raft },
    { name: 'at a cluster node', open: cluster },
    { name: 'HTTP', open: byHttp },
    { name: 'server.db', open: byLibrary(false, false) },
    { name: 'server.db.async', open: byLibrary(false, true) },
    { name: 'server.db with ownThread', open: byLibrary(true, false) },
  ];
}

/** Returns a sender whose commands block, and are then served by an RPUSH to their first argument. */
export async function blockedSender(servers: ServerGroup, command: ServerCommand): Promise<Sender> {
  const { port } = await servers.start({ command, skeinOptions: { workers: 2, shards: 16 } });
  const [client, other] = [await RespClient.connect(port), await RespClient.connect(port)];
  const send = async (commands: Words[]): Promise<void> => {
    for (const words of commands) {
      const reply = client.callRaw(words);
      await someoneWaits(other);
      await other.must('RPUSH', words[1], 'element');
      await reply;
    }
  };
  return { port, send };
}
