/** A Raft group for client tests. It closes the clients' connections between tests, and can transfer leadership. */
import { expect } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import type { Options, ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';
import { ask, RaftGroup, raftInfo } from './raft-group.ts';

export const PATIENT: Options = { 'raft-wait': TIMEOUT_MS, 'raft-election-timeout': 2500 };

export function errorLike(pattern: RegExp): unknown {
  return expect.objectContaining({ message: expect.stringMatching(pattern) });
}

export class ClientGroup extends RaftGroup {
  private readonly clients: RespClient[] = [];

  async connect(node: ServerProcess, resp: 2 | 3 = 2): Promise<RespClient> {
    const client = await node.connect(resp);
    this.clients.push(client);
    return client;
  }

  /** Waits until all nodes agree on a leader and none is loading. Returns the leader, followed by the other nodes. */
  async roles(): Promise<ServerProcess[]> {
    await this.until('all nodes know a leader that serves', async () => {
      const infos = await Promise.all(this.running.map(raftInfo));
      const id = infos.find((info) => info['raft_state'] === 'leading')?.['raft_node_id'];
      return infos.every((info) => info['raft_leader_id'] === id && info['raft_state'] !== 'loading');
    });
    const leader = await this.leader();
    return [leader, ...this.others(leader)];
  }

  async moveLeaderTo(node: ServerProcess): Promise<void> {
    await this.until('the node leads', async () => (await ask(node, 'CLUSTER', 'FAILOVER')) === 'OK');
    await this.roles();
  }

  async configure(...words: (string | number)[]): Promise<void> {
    for (const node of this.running) expect(await ask(node, 'CONFIG', 'SET', ...words)).toBe('OK');
  }

  async relayedAt(node: ServerProcess): Promise<number> {
    return Number((await raftInfo(node))['raft_relayed_commands']);
  }

  /** Closes the clients and resumes or restarts all nodes. Call it between tests. */
  async heal(): Promise<void> {
    for (const client of this.clients.splice(0)) client.close();
    for (const node of this.running) node.signal('SIGCONT');
    for (const node of this.nodes.filter(({ running }) => !running)) await this.restart(node);
  }
}
