/** A Raft group of real processes. Call `removeAll` in `afterEach` or `afterAll`. */
import { freePort } from '../../support/free-port.ts';
import type { Reply } from '../../support/reply-reader.ts';
import type { Command } from '../../support/resp-client.ts';
import { SKEIN, serverUnderTest } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';

/**
 * The default options of members. The election timeout is raised, because the default would cause spurious elections on
 * a busy machine.
 */
export const CALM: Options = { workers: 1, shards: 2, 'raft-election-timeout': 1500, 'enable-debug-command': 'yes' };
const POLL_MS = 25;
const MEMBER = serverUnderTest().kind === 'skein' ? serverUnderTest() : SKEIN;

/** Sends one command on a new connection. */
export async function ask(node: ServerProcess, ...command: Command): Promise<Reply> {
  const client = await node.connect();
  try {
    return await client.call(...command);
  } finally {
    client.close();
  }
}

/** Returns the fields of INFO raft. */
export async function raftInfo(node: ServerProcess): Promise<Record<string, string>> {
  const lines = String(await ask(node, 'INFO', 'raft')).matchAll(/^(\w+):(.*)$/gm);
  return Object.fromEntries(Array.from(lines, ([, name, value]) => [name, value]));
}

export class RaftGroup {
  /** The nodes are in the order of their first start. A restart replaces the entry. */
  readonly nodes: ServerProcess[] = [];
  private readonly servers = new ServerGroup();
  private options: Options = CALM;

  /** Starts `size` nodes and waits until all of them are voters. `options` also apply to nodes that are added later. */
  async start(size: number, options: Options = {}): Promise<ServerProcess[]> {
    this.options = { ...CALM, ...options };
    await this.add();
    await Promise.all(Array.from({ length: size - 1 }, () => this.add()));
    await this.untilVoters(size);
    return [...this.nodes];
  }

  /** Starts a node. The first node creates the group, and later nodes join through the first running node. */
  async add(options: Options = {}, start: Partial<StartOptions> = {}): Promise<ServerProcess> {
    const [member] = this.running;
    const role: Options = member === undefined ? { raft: 'yes' } : { 'raft-join': `127.0.0.1:${member.port}` };
    const skeinOptions = { ...this.options, ...role, 'raft-port': await freePort(), ...options };
    const node = await this.servers.start({ command: MEMBER, skeinOptions, ...start });
    this.nodes.push(node);
    return node;
  }

  /** Restarts a node that has exited, with the same command line. */
  async restart(node: ServerProcess, changes: Partial<StartOptions> = {}): Promise<ServerProcess> {
    const next = this.servers.add(await node.restart(changes));
    this.nodes[this.nodes.indexOf(node)] = next;
    return next;
  }

  get running(): ServerProcess[] {
    return this.nodes.filter((node) => node.running);
  }

  others(node: ServerProcess): ServerProcess[] {
    return this.running.filter((other) => other !== node);
  }

  /**
   * Waits until exactly one node in `among` leads region 0, and returns it. `among` must not contain processes stopped
   * by SIGSTOP, because they do not reply.
   */
  async leader(among = this.running): Promise<ServerProcess> {
    let leaders: ServerProcess[] = [];
    await this.until('one leader', async () => {
      const infos = await Promise.all(among.map(raftInfo));
      leaders = among.filter((_, i) => infos[i]['raft_role'] === 'leader');
      return leaders.length === 1;
    });
    return leaders[0];
  }

  /**
   * Transfers leadership to `node`. Like `forget`, this method retries, because an attempt can fail on a busy machine.
   */
  takeOver(node: ServerProcess): Promise<void> {
    return this.until('CLUSTER FAILOVER', async () => (await ask(node, 'CLUSTER', 'FAILOVER')) === 'OK');
  }

  forget(at: ServerProcess, id: string): Promise<void> {
    return this.until('CLUSTER FORGET', async () =>
      /OK|Unknown node/.test(JSON.stringify(await ask(at, 'CLUSTER', 'FORGET', id))),
    );
  }

  untilVoters(count: number, among = this.running): Promise<void> {
    return this.until(`${count} voters`, async () =>
      (await Promise.all(among.map(raftInfo))).every((info) => Number(info['raft_voters']) === count),
    );
  }

  /** Waits until all nodes in `among` have applied the log of region 0 up to the leader's current commit index. */
  async untilApplied(among = this.running): Promise<void> {
    const committed = Number((await raftInfo(await this.leader(among)))['raft_commit_index']);
    await this.until(`log entry ${committed} is applied`, async () =>
      (await Promise.all(among.map(raftInfo))).every((info) => Number(info['raft_applied_index']) >= committed),
    );
  }

  /** Works like `waitUntil`, but adds the logs of the nodes to the error. */
  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    try {
      await waitUntil(what, condition, TIMEOUT_MS, POLL_MS);
    } catch (cause) {
      throw new Error(`${(cause as Error).message}\n${this.logs()}`, { cause });
    }
  }

  logs(): string {
    return this.nodes.map((node) => `--- port ${node.port}\n${node.log().slice(-2500)}`).join('\n');
  }

  async removeAll(): Promise<void> {
    this.nodes.length = 0;
    this.options = CALM;
    await this.servers.removeAll();
  }
}
