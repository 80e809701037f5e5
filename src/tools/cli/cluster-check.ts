/**
 * `--cluster check`: queries each node, and reports configuration mismatches, open slots and uncovered slots in the
 * same format as redis-cli.
 */
import type { CliOptions } from './cli-options.ts';
import type { Console } from './client-session.ts';
import { addressText, describeNode, type NodeLine, NodeLink, SLOTS, slotCount, slotOwners } from './cluster-nodes.ts';

export interface AskedNode {
  readonly link: NodeLink;
  /** The node's own line (`myself`) in its CLUSTER NODES. */
  readonly own: NodeLine;
  readonly view: readonly NodeLine[];
}

/**
 * Queries `first` and every node that it lists. Unreachable nodes are reported and omitted, so their slots count as
 * uncovered.
 */
export async function askAllNodes(first: NodeLink, options: CliOptions, console: Console): Promise<AskedNode[]> {
  const known = await first.view();
  const nodes: AskedNode[] = [{ link: first, own: known[0], view: known }];
  for (const line of known.slice(1)) {
    if (line.flags.includes('handshake')) continue;
    // Do not connect to a failed node: it may accept the connection and never reply.
    if (line.flags.includes('fail') || line.flags.includes('noaddr')) {
      console.warn(`Node ${addressText(line)} (${line.id}) has failed or has no address, and is skipped`);
      continue;
    }
    const link = await NodeLink.open(line, options, console);
    if (link === null) continue;
    const view = await link.view();
    nodes.push({ link, own: view[0], view });
  }
  return nodes;
}

const replicasOf = ({ id }: NodeLine, nodes: readonly AskedNode[]): number =>
  nodes.filter(({ own }) => own.master === id).length;

/** Prints the number of keys, slots and replicas of each master. */
export async function showKeyCounts(nodes: readonly AskedNode[], { print }: Console): Promise<void> {
  const masters = nodes.filter(({ own }) => own.master === null);
  let total = 0;
  for (const { link, own } of masters) {
    const keys = Number(await link.runOrThrow('DBSIZE'));
    total += keys;
    const counts = `${keys} keys | ${slotCount(own)} slots | ${replicasOf(own, nodes)} slaves.`;
    print(`${addressText(own)} (${own.id.slice(0, 8)}...) -> ${counts}\n`);
  }
  print(`[OK] ${total} keys in ${masters.length} masters.\n${(total / SLOTS).toFixed(2)} keys per slot on average.\n`);
}

/** Prints the nodes and the findings. Returns true if nothing is wrong. */
export function checkNodes(nodes: readonly AskedNode[], { print }: Console): boolean {
  print(`>>> Performing Cluster Check (using node ${addressText(nodes[0].own)})\n`);
  for (const { own } of nodes) print(describeNode(own, replicasOf(own, nodes)));
  const agree = new Set(nodes.map(({ view }) => slotOwners(view))).size === 1;
  print(agree ? '[OK] All nodes agree about slots configuration.\n' : "[ERR] Nodes don't agree about configuration!\n");

  print('>>> Check for open slots...\n');
  const open = new Set<number>();
  for (const { own } of nodes)
    for (const state of ['migrating', 'importing'] as const) {
      if (own[state].length > 0)
        print(`[WARNING] Node ${addressText(own)} has slots in ${state} state ${own[state].join(',')}.\n`);
      for (const slot of own[state]) open.add(slot);
    }
  if (open.size > 0) print(`[WARNING] The following slots are open: ${[...open].join(',')}.\n`);

  print('>>> Check slots coverage...\n');
  const owned = new Uint8Array(SLOTS);
  for (const [first, last] of nodes.flatMap(({ own }) => own.ranges)) owned.fill(1, first, last + 1);
  const isCovered = !owned.includes(0);
  print(isCovered ? `[OK] All ${SLOTS} slots covered.\n` : `[ERR] Not all ${SLOTS} slots are covered by nodes.\n\n`);
  return agree && open.size === 0 && isCovered;
}
