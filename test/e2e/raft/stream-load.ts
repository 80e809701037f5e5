/**
 * Clients push unique numbers onto one list while leaders are isolated or killed and leadership is transferred. Only
 * committed pushes stay in the list. Any value that a replica or a change feed reader has ever observed at an index
 * must therefore be at that index at the end of the run.
 */
import { expect } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { codeOf, type Page } from '../replication/feed-pages.ts';
import type { ClientGroup } from './client-group.ts';
import { ask } from './raft-group.ts';

export const MAX_RUN_MS = 1_800_000;
const POLL_MS = 20;
const PUSHES_PER_FAULT = 40;
const OPTIONS = { workers: 2, 'feed-backlog-size': '1mb', 'raft-election-timeout': 600, 'raft-wait': 500 };

class StreamLoad {
  isOver = false;
  acknowledged = 0;
  restarts = 0;
  /** Each entry records that `source` has observed `value` at `index` of the list. */
  readonly seen: [source: string, index: number, value: string][] = [];
  private readonly group: ClientGroup;
  private turn = 0;
  /**
   * The feed reader's position, or '' if the reader must restart. `length` is the length of the list at that position.
   */
  private position = '';
  private length = 0;

  constructor(group: ClientGroup) {
    this.group = group;
  }

  /**
   * Repeats `step` on the members in round-robin order until the load is over. A member may exit at any time, so an
   * error only aborts the current step.
   */
  repeat(step: (member: ServerProcess) => Promise<void>): Promise<void> {
    const isDone = async (): Promise<boolean> => {
      const { running } = this.group;
      await step(running[this.turn++ % running.length]).catch(() => {});
      return this.isOver;
    };
    return waitUntil('the end of the load', isDone, MAX_RUN_MS, POLL_MS);
  }

  readonly push = async (member: ServerProcess): Promise<void> => {
    if (typeof (await ask(member, 'RPUSH', 'list', this.turn)) === 'number') this.acknowledged++;
  };

  async look(replica: ServerProcess): Promise<void> {
    const list = await ask(
      replica,
      'EVAL_RO',
      "return {redis.call('LLEN', KEYS[1]), redis.call('LINDEX', KEYS[1], -1)}",
      1,
      'list',
    );
    if (Array.isArray(list) && list[0] !== 0) this.seen.push(['replica', Number(list[0]) - 1, String(list[1])]);
  }

  readonly read = async (member: ServerProcess): Promise<void> => {
    if (this.position === '') return this.beginFeed(member);
    const page = await ask(member, 'FEED', 'READ', this.position, 'BLOCK', 200);
    if (codeOf(page) === 'FEEDUNKNOWN') this.position = '';
    if (page instanceof ReplyError) return;
    const [next, entries] = page as Page;
    for (const [, changes] of entries)
      for (const [, , words] of changes) this.seen.push(['feed', this.length++, words[2]]);
    this.position = next;
  };

  private async beginFeed(member: ServerProcess): Promise<void> {
    const client = await this.group.connect(member);
    const [, , , start] = await client.pipeline([['MULTI'], ['FEED', 'READ', '$'], ['LLEN', 'list'], ['EXEC']]);
    client.close();
    if (!Array.isArray(start) || !Array.isArray(start[0])) return;
    [this.position, this.length] = [String(start[0][0]), Number(start[1])];
    this.restarts++;
  }
}

async function strike(group: ClientGroup, fault: number): Promise<void> {
  const [leader, ...followers] = await group.roles();
  if (fault % 3 === 0) return group.moveLeaderTo(followers[0]);
  if (fault % 3 === 1) await leader.kill();
  else {
    // The leader accepts a write without its followers, and is then stopped with SIGSTOP until the other members have
    // committed a conflicting log entry.
    await Promise.all(followers.map((node) => node.kill()));
    await ask(leader, 'RPUSH', 'list', `lost-${fault}`);
    leader.signal('SIGSTOP');
    const restarted = await Promise.all(followers.map((node) => group.restart(node)));
    await group.until(
      'a write',
      async () => typeof (await ask(restarted[0], 'RPUSH', 'list', `new-${fault}`)) === 'number',
    );
    leader.signal('SIGCONT');
  }
  for (const node of group.nodes.filter(({ running }) => !running)) await group.restart(node);
}

/** Throws if a replica or the feed shows anything but the committed list. */
export async function runStreamLoad(group: ClientGroup, faults: number): Promise<void> {
  const servers = new ServerGroup();
  const load = new StreamLoad(group);
  try {
    const members = await group.start(3, OPTIONS);
    const start = ({ port }: ServerProcess) =>
      servers.start({
        command: SKEIN,
        options: { workers: 1, replicaof: ['127.0.0.1', port], 'repl-sync-max-backoff': 0 },
      });
    const replicas = await Promise.all(members.slice(0, 2).map(start));
    const lookers = replicas.map((replica) => () => load.look(replica));
    const loops = [load.push, load.push, load.read, ...lookers].map((step) => load.repeat(step));
    const isLinked = async (replica: ServerProcess) =>
      /link_status:up/.test(String(await ask(replica, 'INFO', 'replication')));
    for (let fault = 0; fault < faults; fault++) {
      const goal = load.acknowledged + PUSHES_PER_FAULT;
      await group.until('pushes', () => load.acknowledged >= goal);
      for (const replica of replicas) await group.until('a replica', () => isLinked(replica));
      await strike(group, fault);
    }
    load.isOver = true;
    await Promise.all(loops);
    const listAt = async (node: ServerProcess) => JSON.stringify(await ask(node, 'LRANGE', 'list', 0, -1));
    const [leader] = await group.roles();
    for (const replica of replicas)
      await group.until('equal lists', async () => (await listAt(replica)) === (await listAt(leader)));
    const list = JSON.parse(await listAt(leader)) as string[];
    expect(load.seen.filter(([, index, value]) => list[index] !== value)).toEqual([]);
    expect(new Set(load.seen.map(([source]) => source))).toEqual(new Set(['feed', 'replica']));
    expect(load.restarts, 'starts of the feed').toBeGreaterThan(1);
  } finally {
    load.isOver = true;
    await servers.removeAll();
  }
}
