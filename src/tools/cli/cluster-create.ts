/**
 * `--cluster create`: forms a cluster from empty nodes. No node is modified until all have been checked and the user
 * has confirmed.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { CliOptions } from './cli-options.ts';
import { CommandFailed, type Console } from './client-session.ts';
import { addressText, describeNode, type NodeLine, type NodeLink, slotOwners } from './cluster-nodes.ts';
import { type PlannedMaster, planCluster } from './cluster-plan.ts';
import { PipedLines } from './line-source.ts';

const MIN_MASTERS = 3;
const JOIN_TIMEOUT_MS = 120_000;
const POLL_MS = 200;

interface EmptyNode extends NodeLine {
  readonly link: NodeLink;
}

type Plan = readonly PlannedMaster<EmptyNode>[];

/**
 * Returns true once all nodes report `cluster_state:ok`, or false if the user does not confirm. Throws CommandFailed
 * and LinkError.
 */
export async function createCluster(
  links: readonly NodeLink[],
  { replicas, isConfirmed }: CliOptions['cluster'],
  { print }: Console,
): Promise<boolean> {
  const nodes = await emptyNodes(links);
  const masterCount = Math.floor(nodes.length / (replicas + 1));
  if (masterCount < MIN_MASTERS)
    throw new CommandFailed(
      `*** ERROR: Invalid configuration for cluster creation.\n*** Redis Cluster requires at least ${MIN_MASTERS} master nodes.\n` +
        `*** This is not possible with ${nodes.length} nodes and ${replicas} replicas per node.\n` +
        `*** At least ${MIN_MASTERS * (replicas + 1)} nodes are required.`,
    );
  print(`>>> Performing hash slots allocation on ${nodes.length} nodes...\n`);
  const plan = planCluster(nodes, masterCount);
  print(planText(plan));
  if (!isConfirmed) {
    print("Can I set the above configuration? (type 'yes' to accept): ");
    if ((await new PipedLines(process.stdin).next())?.trim() !== 'yes') return false;
  }
  for (const { node, range } of plan) await node.link.runOrThrow('CLUSTER', 'ADDSLOTSRANGE', ...range);
  print('>>> Nodes configuration updated\n>>> Assign a different config epoch to each node\n');
  // Set the config epoch only where it is 0. A node that was reset keeps its epoch and rejects the command; the cluster
  // bus then resolves any epoch collisions.
  for (const [i, { link }] of nodes.entries())
    if ((await link.runOrThrow('CLUSTER', 'INFO')).includes('cluster_my_epoch:0\r'))
      await link.runOrThrow('CLUSTER', 'SET-CONFIG-EPOCH', i + 1);
  print('>>> Sending CLUSTER MEET messages to join the cluster\n');
  const [first, ...others] = nodes;
  for (const { link } of others) await link.runOrThrow('CLUSTER', 'MEET', first.link.ip, first.port, first.busPort);
  print('Waiting for the cluster to join\n');
  await join(nodes, plan);
  return true;
}

async function emptyNodes(links: readonly NodeLink[]): Promise<EmptyNode[]> {
  const nodes: EmptyNode[] = [];
  for (const link of links) {
    const [own, ...known] = await link.view();
    if (known.length > 0 || own.ranges.length > 0 || (await link.runOrThrow('DBSIZE')) !== '0')
      throw new CommandFailed(
        `[ERR] Node ${addressText(link)} is not empty. Either the node already knows other nodes (check with CLUSTER NODES), has slots, or contains some key in database 0.`,
      );
    const same = nodes.find(({ id }) => id === own.id);
    if (same !== undefined)
      throw new CommandFailed(`[ERR] ${addressText(same)} and ${addressText(link)} are the same node.`);
    nodes.push({ ...own, link });
  }
  return nodes;
}

function planText(plan: Plan): string {
  const pairs = plan.flatMap(({ node, replicas }) => replicas.map((replica) => ({ master: node, replica })));
  const sharesHost = pairs.some(({ master, replica }) => master.host === replica.host);
  return [
    ...plan.map(({ range }, i) => `Master[${i}] -> Slots ${range[0]} - ${range[1]}\n`),
    ...pairs.map(({ master, replica }) => `Adding replica ${addressText(replica)} to ${addressText(master)}\n`),
    sharesHost ? '[WARNING] Some slaves are in the same host as their master\n' : '',
    ...plan.map(({ node, range }) => describeNode({ ...node, ranges: [range] }, 0)),
    ...pairs.map(({ master, replica }) => describeNode({ ...replica, master: master.id }, 0, true)),
  ].join('');
}

async function join(nodes: readonly EmptyNode[], plan: Plan): Promise<void> {
  const deadline = performance.now() + JOIN_TIMEOUT_MS;
  const untilEach = async (what: string, holds: (link: NodeLink) => Promise<boolean>): Promise<void> => {
    for (const { link } of nodes)
      while (!(await holds(link))) {
        if (performance.now() > deadline)
          throw new CommandFailed(
            `[ERR] After ${JOIN_TIMEOUT_MS / 1000} s, node ${addressText(link)} still ${what}. ` +
              `The nodes must reach each other at their bus ports (${nodes[0].busPort} for ${addressText(nodes[0])}). ` +
              'Run CLUSTER RESET HARD on all of them before you try again.',
          );
        await pause(POLL_MS);
      }
  };
  const owners = slotOwners(plan.map(({ node, range }) => ({ ...node, ranges: [range] })));
  await untilEach('does not know all nodes and slots', async (link) => {
    const view = await link.view();
    return slotOwners(view) === owners && nodes.every(({ id }) => view.some((line) => line.id === id));
  });
  for (const { node, replicas } of plan)
    for (const { link } of replicas) await link.runOrThrow('CLUSTER', 'REPLICATE', node.id);
  await untilEach(
    'does not know all replicas',
    async (link) => (await link.view()).filter(({ master }) => master === null).length === plan.length,
  );
  await untilEach('does not report cluster_state:ok', async (link) =>
    (await link.runOrThrow('CLUSTER', 'INFO')).includes('cluster_state:ok'),
  );
}
