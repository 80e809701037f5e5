/**
 * Renames a large list from shard to shard without a pause, while snapshots replace the log and servers are killed.
 * The list must always exist exactly once, complete, and under its last acknowledged name or the next name.
 */

import { afterEach, expect, test } from 'vitest';
import { MISSING_PARTS } from '../../../src/engine/api/records/part-records.ts';
import { ConnectionLost } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';

const ROUNDS = Number(process.env['CRASH_ROUNDS'] ?? 3);
const ELEMENTS = Array.from({ length: 2000 }, (_, n) => String(n).padEnd(4000, 'x'));
/** Consecutive names are in different shards. */
const nameOf = (n: number): string => `{${'ab'[n % 2]}}${n}`;

const servers = new ServerGroup();
const group = new RaftGroup();
afterEach(() => Promise.all([servers.removeAll(), group.removeAll()]));

class RenamedList {
  /** The number of the last acknowledged name. */
  private number = 0;

  async create(server: ServerProcess): Promise<void> {
    expect(await ask(server, 'RPUSH', nameOf(0), ...ELEMENTS)).toBe(ELEMENTS.length);
  }

  /** Renames the list until the server is killed, which happens after `meanwhile` and one more RENAME. */
  async renameUntilKilled(server: ServerProcess, meanwhile: () => Promise<unknown>): Promise<void> {
    const client = await server.connect();
    const rename = async (): Promise<void> => {
      for (; ; this.number++) await client.must('RENAME', nameOf(this.number), nameOf(this.number + 1));
    };
    const kill = async (): Promise<void> => {
      await meanwhile();
      const { number } = this;
      await waitUntil('another RENAME', () => this.number > number);
      await server.kill();
    };
    await Promise.all([expect(rename()).rejects.toThrow(ConnectionLost), kill()]);
  }

  async verify(server: ServerProcess): Promise<void> {
    if ((await ask(server, 'EXISTS', nameOf(this.number))) === 0) this.number++;
    expect(await ask(server, 'KEYS', '*')).toEqual([nameOf(this.number)]);
    expect(String(await ask(server, 'LRANGE', nameOf(this.number), 0, -1)) === String(ELEMENTS)).toBe(true);
  }
}

async function rewrite(server: ServerProcess, logLine: string): Promise<void> {
  const count = (): number => server.log().split(logLine).length;
  const before = count();
  await waitUntil(logLine, async () => {
    await ask(server, 'BGREWRITEAOF');
    return count() > before;
  });
}

test('a value that is being renamed survives AOF rewrites and kills', async () => {
  const list = new RenamedList();
  let server = await servers.start({ command: SKEIN, options: { shards: 16 }, hasDefaults: true });
  await list.create(server);
  for (let round = 0; round < ROUNDS; round++) {
    await list.renameUntilKilled(server, () => rewrite(server, 'rewrite finished successfully'));
    server = servers.add(await server.restart());
    await list.verify(server);
  }
});

test('a value that is being renamed survives the snapshots and kills of all Raft members', async () => {
  const list = new RenamedList();
  await group.start(3);
  await list.create(await group.leader());
  for (let round = 0; round < ROUNDS; round++) {
    const leader = await group.leader();
    const followers = group.others(leader);
    await list.renameUntilKilled(leader, () =>
      Promise.all(group.running.map((node) => rewrite(node, 'saved a snapshot'))),
    );
    await followers[0].kill();
    await Promise.all([leader, followers[0]].map((node) => group.restart(node)));
    await group.untilApplied();
    await list.verify(await group.leader());
    const digests = await Promise.all(group.running.map((node) => ask(node, 'DEBUG', 'DIGEST')));
    expect(new Set(digests).size).toBe(1);
    expect(group.logs()).not.toContain(MISSING_PARTS);
  }
});
