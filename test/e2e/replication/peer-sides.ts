/** Helpers for Skein, Redis and Valkey servers that tests reuse in changing replication roles. */
import type { RespClient } from '../../support/resp-client.ts';
import type { ServerCommand } from '../../support/server-command.ts';
import type { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';
import { untilShown } from './info-waits.ts';
import { infoBecomes } from './scripted-master.ts';

/** Stream nodes are kept small, because trimming depends on node boundaries. */
const OPTIONS = { 'enable-debug-command': 'yes', hz: 100, 'stream-node-max-entries': 3 };

export interface Side {
  readonly server: ServerProcess;
  readonly client: RespClient;
}

export async function startSide(servers: ServerGroup, command: ServerCommand, directory?: string): Promise<Side> {
  const server = await servers.start({ command, directory, options: OPTIONS, skeinOptions: { workers: 2, shards: 4 } });
  return { server, client: await server.connect() };
}

/** Resets the servers to masters with no data, no statistics and no shared replication id. */
export async function makeEmptyMasters(...sides: Side[]): Promise<void> {
  for (const { client } of sides) await client.must('REPLICAOF', 'NO', 'ONE');
  for (const { client } of sides) {
    await untilShown(client, /connected_slaves:0/);
    await client.must('FLUSHALL');
    // Use disk-based sync: after a diskless transfer, the replication stream starts only with the replica's next ACK,
    // which can take a second.
    await client.must('CONFIG', 'SET', 'repl-diskless-sync', 'no');
    await client.must('DEBUG', 'CHANGE-REPL-ID');
    await client.must('CONFIG', 'RESETSTAT');
  }
}

export async function follow(master: Side, replica: Side): Promise<void> {
  await replica.client.must('REPLICAOF', '127.0.0.1', master.server.port);
  await untilShown(replica.client, /master_link_status:up/);
}

export async function failOver(master: Side, replica: Side): Promise<void> {
  await untilShown(master.client, /state=online/);
  // WAIT requests an ACK immediately. Otherwise Redis would wait up to a second for the next one.
  await master.client.must('WAIT', 1, TIMEOUT_MS);
  await master.client.must('FAILOVER');
  await untilShown(master.client, /master_link_status:up/);
  await infoBecomes(replica.client, 'role', 'master');
}
