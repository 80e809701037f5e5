/**
 * Models this server and its peers as replication trees. The data comes from INFO and, in cluster mode, from CLUSTER
 * NODES and CLUSTER SHARDS.
 */
import { type Answer, pairsOf, type Reply } from '../server-api.ts';
import { type InfoFields, textsOf } from '../server-snapshot.ts';
import { shortBytes, shortDuration, wholeNumber } from '../units.ts';

export const SLOTS = 16_384;
export type SlotRange = readonly [first: number, last: number];

export interface TopologyNode {
  readonly address: string;
  readonly role: string;
  readonly isSelf?: boolean;
  /** A problem with the node or its link. Absent if no problem is known. */
  readonly problem?: string;
  /** Short details to display, such as the node's replication lag. */
  readonly facts: readonly string[];
  /** The replicas or followers of this node. */
  readonly copies: readonly TopologyNode[];
}

export interface TopologyGroup {
  readonly title: string;
  readonly slots: readonly SlotRange[];
  readonly root: TopologyNode;
}

export interface Topology {
  readonly title: string;
  readonly note: string;
  /** True if the groups divide the slots among them. */
  readonly hasSlots: boolean;
  readonly groups: readonly TopologyGroup[];
}

function counted(count: number, one: string, many = `${one}s`): string {
  return `${wholeNumber(count)} ${count === 1 ? one : many}`;
}

function byteLag(bytes: number): string {
  return bytes > 0 ? `${shortBytes(bytes)} behind` : 'up to date';
}

function entryLag(entries: number): string {
  return entries > 0 ? `${counted(entries, 'log entry', 'log entries')} behind` : 'up to date';
}

/** Returns the INFO fields whose name is `prefix` followed by a number, such as `slave0`, with their values parsed. */
function numbered(info: InfoFields, prefix: string): [number: string, fields: Record<string, string>][] {
  return info.texts(prefix).flatMap(([name, value]) => (/^\d+$/.test(name) ? [[name, textsOf(value)]] : []));
}

// ---- replication

/** Returns the replicas of this server. A Raft leader lists its followers among them, but without an offset. */
function replicasOf(info: InfoFields): TopologyNode[] {
  const offset = info.number('master_repl_offset');
  const replicas = numbered(info, 'slave').filter(([, replica]) => 'offset' in replica);
  return replicas.map(([, replica]): TopologyNode => {
    const facts = [
      byteLag(offset - Number(replica['offset'])),
      `last ack ${shortDuration(Number(replica['lag']))} ago`,
    ];
    const state = replica['state'] === 'online' ? { facts } : { facts: [], problem: 'full sync' };
    return { address: `${replica['ip']}:${replica['port']}`, role: 'replica', copies: [], ...state };
  });
}

/** Returns this server with its master and its replicas. `host` is the host name in the page's URL. */
export function replicationTopology(info: InfoFields, host: string): Topology {
  const offset = info.number('master_repl_offset');
  const copies = replicasOf(info);
  const self = { address: `${host}:${info.text('tcp_port')}`, isSelf: true, copies };
  const facts = [`offset ${wholeNumber(offset)}`];
  const isReplica = info.text('role') === 'slave';
  const root: TopologyNode = isReplica
    ? {
        address: `${info.text('master_host')}:${info.text('master_port')}`,
        role: 'master',
        facts: [],
        copies: [{ ...self, role: 'replica', ...linkState(info, facts) }],
      }
    : { ...self, role: 'master', facts };
  const note = isReplica
    ? 'Only the master reports the lag and its other replicas.'
    : counted(copies.length, 'replica');
  const title = isReplica || copies.length > 0 ? 'Replication' : 'Single server';
  return { title, note, hasSlots: false, groups: [{ title: 'All keys', slots: [], root }] };
}

function linkState(info: InfoFields, facts: readonly string[]): Pick<TopologyNode, 'facts' | 'problem'> {
  if (info.text('master_apply_error') !== '') return { facts, problem: 'stopped' };
  if (info.number('master_sync_in_progress') === 1) return { facts, problem: 'full sync' };
  if (info.text('master_link_status') !== 'up') return { facts, problem: 'link down' };
  return { facts: [...facts, `last contact ${shortDuration(info.number('master_last_io_seconds_ago'))} ago`] };
}

// ---- Raft

/** Returns a group for each region, whose root is the leader, or a placeholder if none is known. */
export function raftTopology(info: InfoFields): Topology {
  const members = numbered(info, 'raft_member');
  const voters = members.filter(([, { voter }]) => voter === '1').length;
  const groups = numbered(info, 'raft_region').map(([number, region]) => regionGroup(info, number, region));
  const note = `${counted(voters, 'voter')}, ${counted(groups.length, 'region')}. Only a leader reports follower lag and replicas.`;
  return { title: 'Raft group', note, hasSlots: true, groups };
}

function regionGroup(info: InfoFields, number: string, region: Record<string, string>): TopologyGroup {
  const lags = textsOf(info.text(`raft_lag${number}`));
  const nodes = numbered(info, 'raft_member').map(([id, { host, port, voter, reachable }]): TopologyNode => {
    const isSelf = id === info.text('raft_node_id');
    const role = id === region['leader_id'] ? 'leader' : voter === '1' ? 'follower' : 'learner';
    const lag = isSelf ? ownLag(region) : id in lags ? [entryLag(Number(lags[id]))] : [];
    const facts = [`node ${id}`, ...(role === 'leader' ? [`term ${region['term']}`] : lag)];
    const problem = isSelf ? ownProblem(region) : reachable === '1' ? undefined : 'unreachable';
    return { address: `${host}:${port}`, role, isSelf, problem, facts, copies: [] };
  });
  const nobody: TopologyNode = { address: 'No leader', role: '', problem: 'no writes', facts: [], copies: [] };
  const leader = nodes.find(({ role }) => role === 'leader') ?? nobody;
  // Each shard has an equal range of the slots.
  const firstSlot = (shard: number) => Math.ceil((shard * SLOTS) / info.number('shards'));
  const [first, last] = region['shards'].split('-').map(Number);
  return {
    title: `Region ${number}`,
    slots: [[firstSlot(first), firstSlot(last + 1) - 1]],
    root: { ...leader, copies: [...nodes.filter((node) => node !== leader), ...replicasOf(info)] },
  };
}

function ownLag(region: Record<string, string>): string[] {
  const ageMs = Number(region['data_age_ms']);
  if (ageMs < 0) return ['not caught up'];
  return [ageMs < 1000 ? 'data under 1 s old' : `data ${shortDuration(ageMs / 1000)} old`];
}

function ownProblem({ disk, state }: Record<string, string>): string | undefined {
  if (disk !== 'ok') return `disk ${disk}`;
  return state === 'repairing' || state === 'loading' ? state : undefined;
}

// ---- cluster

/**
 * Returns the masters with their replicas. `nodesText` and `shards` are the replies of CLUSTER NODES and CLUSTER
 * SHARDS.
 */
export function clusterTopology(nodesText: string, shards: Reply): Topology {
  const offsets = offsetsOf(shards);
  const lines = nodesText.trim().split('\n').map(parseNodeLine);
  const ids = new Set(lines.map(({ id }) => id));
  const groups = lines
    .filter(({ masterId }) => !ids.has(masterId))
    .sort((a, b) => (a.slots[0]?.[0] ?? SLOTS) - (b.slots[0]?.[0] ?? SLOTS))
    .map(({ id, slots, node }, index): TopologyGroup => {
      const lagOf = (replica: string) => byteLag((offsets.get(id) ?? 0) - (offsets.get(replica) ?? 0));
      const copies = lines
        .filter(({ masterId }) => masterId === id)
        .map((line) => {
          const isKnown = offsets.has(line.id) && line.node.problem === undefined;
          return { ...line.node, facts: [...line.node.facts, ...(isKnown ? [lagOf(line.id)] : [])] };
        });
      return { title: `Shard ${index + 1}`, slots, root: { ...node, copies } };
    });
  const note = `${counted(lines.length, 'node')}. The lag is based on the last offsets that the nodes exchanged.`;
  return { title: 'Cluster', note, hasSlots: true, groups };
}

function offsetsOf(shards: Reply): Map<string, number> {
  const fieldsOf = (reply: Answer) => new Map(pairsOf(reply));
  const nodes = (Array.isArray(shards) ? shards : []).flatMap((shard) => fieldsOf(shard).get('nodes') as Reply[]);
  return new Map(nodes.map(fieldsOf).map((node) => [String(node.get('id')), Number(node.get('replication-offset'))]));
}

const FLAG_PROBLEMS = new Map([
  ['fail', 'failed'],
  ['fail?', 'not answering'],
  ['handshake', 'joining'],
  ['noaddr', 'no address'],
]);

function parseNodeLine(line: string): { id: string; masterId: string; slots: SlotRange[]; node: TopologyNode } {
  const [id, address, flagsText, masterId, , , , link, ...ranges] = line.split(' ');
  const flags = flagsText.split(',');
  const slots = ranges
    .filter((range) => !range.startsWith('['))
    .map((range) => range.split('-').map(Number))
    .map(([first, last = first]): SlotRange => [first, last]);
  const moving = ranges.length - slots.length;
  const flagged = flags.map((flag) => FLAG_PROBLEMS.get(flag)).find((problem) => problem !== undefined);
  const node: TopologyNode = {
    address: address.split('@')[0],
    role: flags.includes('slave') ? 'replica' : 'master',
    isSelf: flags.includes('myself'),
    problem: flagged ?? (link === 'connected' ? undefined : 'disconnected'),
    facts: [id.slice(0, 8), ...(moving > 0 ? [`${counted(moving, 'slot')} moving`] : [])],
    copies: [],
  };
  return { id, masterId, slots, node };
}
