/** Records acknowledged writes, and checks that the nodes store them. */
import { expect } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import type { RaftGroup } from './raft-group.ts';

/** Transient errors, after which a write is retried. On a busy machine the leader can change at any time. */
const PASSING = /^(UNKNOWN|TRYAGAIN|CLUSTERDOWN) /;

export class NotedWrites {
  private readonly group: RaftGroup;
  private readonly values = new Map<string, string>();

  constructor(group: RaftGroup) {
    this.group = group;
  }

  /** Sets `count` new keys through `node`, each in a separate log entry. */
  async write(node: ServerProcess, count = 10, bytes = 10): Promise<void> {
    const client = await node.connect();
    for (let i = 0; i < count; i++) {
      const key = `key:${this.values.size}`;
      const value = key.padEnd(bytes, '.');
      await this.group.until(`SET ${key}`, async () => {
        const reply = await client.call('SET', key, value);
        if (reply instanceof ReplyError) expect(reply.message).toMatch(PASSING);
        return reply === 'OK';
      });
      this.values.set(key, value);
    }
    client.close();
  }

  /** Waits until each node has all acknowledged writes in memory. */
  async untilAt(nodes = this.group.running): Promise<void> {
    const gets = Array.from(this.values.keys(), (key) => ['GET', key]);
    const wanted = [...this.values.values()];
    await this.group.untilApplied(nodes);
    for (const node of nodes) {
      const client = await node.connect();
      await client.must('CLIENT', 'CONSISTENCY', 'STALE', 3_600_000);
      await this.group.until(`port ${node.port} has all ${wanted.length} writes`, async () =>
        (await client.pipeline(gets)).every((value, i) => value === wanted[i]),
      );
      client.close();
    }
  }
}
