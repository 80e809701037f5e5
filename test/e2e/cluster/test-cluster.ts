/** A Redis Cluster of real processes, with any mix of Skein and Redis nodes. Its ServerGroup stops them. */
import type { ServerCommand } from '../../support/server-command.ts';
import type { Options, ServerGroup, StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ClusterNode, type NodeLine } from './cluster-node.ts';

export const SLOTS = 16_384;
const TIMEOUT_MS = 90_000;
const MANUAL_FAILOVER_MS = 6000;
const POLL_MS = 50;

export interface NodeOptions {
  readonly options?: Options;
  readonly skeinOptions?: Options;
  /** The result of `planted`. It applies to all nodes. */
  readonly build?: Pick<StartOptions, 'nodeOptions' | 'env'>;
}

export interface ClusterPlan extends NodeOptions {
  /** The masters get equal slot ranges, in this order. */
  readonly masters: readonly ServerCommand[];
  /** The first replica follows the first master, and so on, round-robin. */
  readonly replicas?: readonly ServerCommand[];
}

/**
 * The node timeout stays at 15 s, so a busy machine causes no failover. A test that wants one lowers it (`configure`).
 */
const OPTIONS: Options = { 'cluster-enabled': 'yes', 'enable-debug-command': 'yes' };
const SKEIN_OPTIONS: Options = { workers: 1, shards: 2 };

/**
 * Returns the part of a node's view on which all nodes must agree. Only the epochs of masters are included, because a
 * replica reports the epoch that it last received from its master.
 */
function signature(view: readonly NodeLine[]): string {
  const lines = view.map(({ id, master, epoch, slots }) => {
    const owned = slots.filter((range) => !range.startsWith('['));
    return `${id} ${master} ${owned.length > 0 ? epoch : ''} ${owned}`;
  });
  return lines.join('\n');
}

export class TestCluster {
  /** The nodes are in start order: masters, replicas, then nodes added later. */
  readonly nodes: ClusterNode[] = [];
  private readonly servers: ServerGroup;
  private readonly common: NodeOptions;

  constructor(servers: ServerGroup, common: NodeOptions = {}) {
    this.servers = servers;
    this.common = common;
  }

  /** Returns when all slots are served and all replicas are in sync. */
  static async start(servers: ServerGroup, plan: ClusterPlan): Promise<TestCluster> {
    const cluster = new TestCluster(servers, plan);
    await cluster.startNodes([...plan.masters, ...(plan.replicas ?? [])]);
    await cluster.form(plan.masters.length);
    return cluster;
  }

  /**
   * Forms a cluster from the started nodes. The first `masterCount` nodes become masters, and the rest become replicas.
   */
  async form(masterCount: number): Promise<void> {
    const { nodes } = this;
    const masters = nodes.slice(0, masterCount);
    const firstSlot = (i: number) => Math.round((i * SLOTS) / masters.length);
    for (const [i, node] of nodes.entries()) await node.must('CLUSTER', 'SET-CONFIG-EPOCH', i + 1);
    for (const [i, node] of masters.entries())
      await node.must('CLUSTER', 'ADDSLOTSRANGE', firstSlot(i), firstSlot(i + 1) - 1);
    await this.meet();
    await Promise.all(nodes.slice(masters.length).map((node, i) => this.replicate(node, masters[i % masters.length])));
    await this.settled();
  }

  get running(): ClusterNode[] {
    return this.nodes.filter((node) => node.server.running);
  }

  /** Starts nodes that know no other node and have no slots. */
  async startNodes(commands: readonly ServerCommand[], own: NodeOptions = {}): Promise<ClusterNode[]> {
    const options = { ...OPTIONS, ...this.common.options, ...own.options };
    const skeinOptions = { ...SKEIN_OPTIONS, ...this.common.skeinOptions, ...own.skeinOptions };
    const starts = commands.map((command) =>
      ClusterNode.start(this.servers, { ...this.common.build, command, options, skeinOptions }),
    );
    const nodes = await Promise.all(starts);
    this.nodes.push(...nodes);
    return nodes;
  }

  /** Introduces all running nodes to each other, which is faster than gossip. */
  async meet(): Promise<void> {
    const nodes = this.running;
    for (const [i, node] of nodes.entries())
      for (const other of nodes.slice(0, i))
        if (!(await node.lineOf(other))) await node.must('CLUSTER', 'MEET', other.host, other.port);
    await this.until('all nodes know each other', async () => {
      const views = await Promise.all(nodes.map((node) => node.view()));
      return views.every((view) => nodes.every((node) => view.some(({ id }) => id === node.id)));
    });
  }

  async replicate(replica: ClusterNode, master: ClusterNode): Promise<void> {
    await replica.must('CLUSTER', 'REPLICATE', master.id);
    await this.inSync(replica, master);
  }

  /** Waits until the replica has everything that the master has written so far. */
  async inSync(replica: ClusterNode, master: ClusterNode): Promise<void> {
    const offset = Number((await master.info('replication'))['master_repl_offset']);
    await this.until(`${replica.port} is in sync with ${master.port}`, async () => {
      const info = await replica.info('replication');
      const follows = info['master_port'] === String(master.port) && info['master_link_status'] === 'up';
      return follows && Number(info['slave_repl_offset']) >= offset;
    });
  }

  /**
   * Waits until all `nodes` report `cluster_state:ok`, agree on roles and slots, and flag none of each other as PFAIL
   * or FAIL.
   */
  async settled(nodes = this.running): Promise<void> {
    const isSuspect = ({ id, flags }: NodeLine) =>
      nodes.some((node) => node.id === id) && flags.some((flag) => flag.startsWith('fail'));
    await this.until('all nodes agree and serve', async () => {
      const views = await Promise.all(nodes.map((node) => node.view()));
      if (new Set(views.map(signature)).size > 1 || views.flat().some(isSuspect)) return false;
      const infos = await Promise.all(nodes.map((node) => node.clusterInfo()));
      return infos.every((info) => info['cluster_state'] === 'ok');
    });
  }

  /** Runs CONFIG SET on all running nodes. */
  async configure(name: string, value: string | number): Promise<void> {
    await Promise.all(this.running.map((node) => node.must('CONFIG', 'SET', name, value)));
  }

  /** Returns the master of a slot, or of a key's slot, as the first running node sees it. */
  async ownerOf(slotOrKey: number | string): Promise<ClusterNode> {
    const [asked] = this.running;
    const slot = typeof slotOrKey === 'number' ? slotOrKey : Number(await asked.must('CLUSTER', 'KEYSLOT', slotOrKey));
    const ranges = (await asked.must('CLUSTER', 'SLOTS')) as [number, number, [string, number, string]][];
    const id = ranges.find(([first, last]) => first <= slot && slot <= last)?.[2][2];
    const owner = this.nodes.find((node) => node.id === id);
    if (!owner) throw new Error(`slot ${slot} has no owner`);
    return owner;
  }

  /** Performs the first step of a slot migration: sets IMPORTING and MIGRATING. */
  async openSlot(slot: number, source: ClusterNode, target: ClusterNode): Promise<void> {
    await target.must('CLUSTER', 'SETSLOT', slot, 'IMPORTING', source.id);
    await source.must('CLUSTER', 'SETSLOT', slot, 'MIGRATING', target.id);
  }

  /** Moves a slot key by key, as redis-cli does. */
  async moveSlot(slot: number, source: ClusterNode, target: ClusterNode): Promise<void> {
    await this.openSlot(slot, source, target);
    const nextKeys = () => source.must('CLUSTER', 'GETKEYSINSLOT', slot, 10) as Promise<string[]>;
    for (let keys = await nextKeys(); keys.length > 0; keys = await nextKeys())
      await source.must('MIGRATE', target.host, target.port, '', 0, TIMEOUT_MS, 'KEYS', ...keys);
    for (const node of [target, source]) await node.must('CLUSTER', 'SETSLOT', slot, 'NODE', target.id);
  }

  /** Moves a range of slots between two Skein nodes with CLUSTER MIGRATESLOTS. */
  async moveAtomically(first: number, last: number, source: ClusterNode, target: ClusterNode): Promise<void> {
    await source.must('CLUSTER', 'MIGRATESLOTS', 'SLOTSRANGE', first, last, 'NODE', target.id);
    await this.until(`slots ${first}-${last} have moved`, async () => (await this.ownerOf(first)) === target);
    await this.settled();
  }

  /** Promotes the replica, and waits until all nodes know of the failover. */
  async failOver(replica: ClusterNode, ...options: string[]): Promise<void> {
    await this.promote(replica, ...options);
    await this.settled();
  }

  /**
   * Runs CLUSTER FAILOVER and retries it, because a node aborts it after five seconds, which a busy machine can exceed.
   */
  async promote(replica: ClusterNode, ...options: string[]): Promise<void> {
    let askedAt = -Infinity;
    await this.until(`${replica.port} takes over`, async () => {
      if (performance.now() - askedAt > MANUAL_FAILOVER_MS) {
        askedAt = performance.now();
        await replica.call('CLUSTER', 'FAILOVER', ...options);
      }
      // INFO shows the new role first. Until the view does too, all nodes can still agree on the old roles.
      return (await replica.isMaster()) && (await replica.lineOf(replica))!.flags.includes('master');
    });
  }

  /** Works like `waitUntil`, but polls less often and adds the end of each node's log to the error. */
  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    try {
      await waitUntil(what, condition, TIMEOUT_MS, POLL_MS);
    } catch (cause) {
      throw new Error(`${(cause as Error).message}\n${this.logs()}`, { cause });
    }
  }

  logs(bytesEach = 2000): string {
    return this.nodes
      .map((node) => `--- ${node.kind} ${node.port} ${node.id}\n${node.server.log().slice(-bytesEach)}`)
      .join('\n');
  }
}
