/** Formats and parses nodes.conf. It is written as Redis 7.2 writes it. `isTls` is the setting tls-cluster. */
import { SLOTS } from '../../../storage/keyspace/slot.ts';
import { slotsText } from '../../../storage/keyspace/slot-text.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { ClusterConfig, NodeRecord } from './bus-types.ts';
import { FLAG, isNodeId, isPlainName } from './packet.ts';
import { countSlots, normalize } from './slot-ranges.ts';

const FLAG_NAMES = new Map([
  ['myself', FLAG.myself],
  ['master', FLAG.master],
  ['slave', FLAG.replica],
  ['fail?', FLAG.suspected],
  ['fail', FLAG.failed],
  ['handshake', FLAG.handshake],
  ['noaddr', FLAG.noAddress],
  ['nofailover', FLAG.noFailover],
  ['noflags', 0],
]);
const MAX_PORT = 65535;

/** Returns the names of the FLAG bits, separated by commas, or "noflags". */
export function flagsText(flags: number): string {
  return [...FLAG_NAMES].flatMap(([name, bit]) => (flags & bit ? name : [])).join() || 'noflags';
}

/** Returns the text of nodes.conf: a line for each node, then a line with the epochs. */
export function formatNodesConf(config: ClusterConfig, isTls: boolean): string {
  const lines = config.nodes.map((node) => formatNode(node, isTls));
  for (const [slot, node] of config.migrating) lines[0] += ` [${slot}->-${node}]`;
  for (const [slot, node] of config.importing) lines[0] += ` [${slot}-<-${node}]`;
  return `${lines.join('\n')}\nvars currentEpoch ${config.currentEpoch} lastVoteEpoch ${config.lastVoteEpoch}\n`;
}

function formatNode(node: NodeRecord, isTls: boolean): string {
  const [ip, hostname, name] = [node.ip, node.hostname, node.humanName].map((text) => (isPlainName(text) ? text : ''));
  const otherPort = isTls ? `tcp-port=${node.port}` : `tls-port=${node.tlsPort}`;
  const address = [`${ip}:${isTls ? node.tlsPort : node.port}@${node.busPort}`, hostname, otherPort];
  if (name !== '') address.push(`nodename=${name}`);
  address.push(`shard-id=${node.groupId}`);
  return [
    ...[node.id, address.join(), flagsText(node.flags), node.master ?? '-'],
    ...[node.pingSent, node.pongReceived, node.epoch, node.isConnected ? 'connected' : 'disconnected'],
    ...(node.slots.length > 0 ? [slotsText(node.slots)] : []),
  ].join(' ');
}

/** Parses the text of nodes.conf. Returns null if the file is empty, and throws if it is damaged. */
export function parseNodesConf(text: string, isTls: boolean): ClusterConfig | null {
  if (text === '') return null;
  const config: ClusterConfig = { currentEpoch: -1, lastVoteEpoch: 0, nodes: [], migrating: [], importing: [] };
  for (const [index, line] of text.split('\n').entries()) {
    const words = line.trim().split(/\s+/);
    try {
      if (words[0] === 'vars') parseVariables(words, config);
      else if (words[0] !== '') parseNode(words, config, isTls);
    } catch (error) {
      refuse(`line ${index + 1}: ${(error as Error).message}`);
    }
  }
  checkWhole(config);
  return config;
}

function checkWhole({ nodes, currentEpoch }: ClusterConfig): void {
  // The "vars" line comes last, so a truncated file has lost lastVoteEpoch and must be rejected.
  if (currentEpoch < 0) refuse('the line "vars currentEpoch" is missing');
  if (nodes.filter((node) => node.flags & FLAG.myself).length !== 1) refuse('exactly one node must be "myself"');
  const ids = new Set(nodes.map((node) => node.id));
  if (ids.size < nodes.length) refuse('a node is listed twice');
  const { id, master } = nodes[0];
  if (master !== null && (master === id || !ids.has(master))) refuse('the master of this node is not listed');
  const ranges = nodes.flatMap((node) => node.slots);
  if (countSlots(normalize(ranges)) < countSlots(ranges)) refuse('a slot has two owners');
}

function parseVariables(words: string[], config: ClusterConfig): void {
  if (words.length % 2 === 0) refuse('a variable has no value');
  for (let at = 1; at < words.length; at += 2) {
    const name = words[at];
    if (name === 'currentEpoch' || name === 'lastVoteEpoch') config[name] = numberOf(words[at + 1]);
  }
}

function parseNode(words: string[], config: ClusterConfig, isTls: boolean): void {
  if (words.length < 8) refuse('too few fields');
  const [id, address, flags, master, pingSent, pongReceived, epoch, link, ...slots] = words;
  const node: NodeRecord = {
    id: idOf(id),
    ...parseAddress(address, id, isTls),
    flags: flags.split(',').reduce((all, name) => all | (FLAG_NAMES.get(name) ?? refuse(`unknown flag "${name}"`)), 0),
    master: master === '-' ? null : idOf(master),
    epoch: numberOf(epoch),
    slots: normalize(slots.filter((word) => !word.startsWith('[')).map(parseRange)),
    pingSent: numberOf(pingSent),
    pongReceived: numberOf(pongReceived),
    isConnected: link === 'connected',
    offset: 0,
  };
  for (const word of slots.filter((word) => word.startsWith('['))) {
    const [, slot, arrow, peer] = /^\[(\d+)-([<>])-(\w+)\]$/.exec(word) ?? refuse(`invalid open slot "${word}"`);
    (arrow === '>' ? config.migrating : config.importing).push([numberOf(slot, SLOTS - 1), idOf(peer)]);
  }
  if (node.flags & FLAG.myself) config.nodes.unshift(node);
  else config.nodes.push(node);
}

/** Parses `ip:port[@bus-port][,hostname[,name=value]…]`. Unknown names are skipped. */
function parseAddress(text: string, id: string, isTls: boolean) {
  const [endpoint, hostname = '', ...pairs] = text.split(',');
  const [, ip, main, busPort] = /^(.*):(\d+)(?:@(\d+))?$/.exec(endpoint) ?? refuse(`invalid address "${endpoint}"`);
  const fields = new Map(pairs.map((pair) => pair.split('=') as [string, string]));
  // The port after the colon is whichever of the TCP and TLS ports has no auxiliary field. Before Redis 7.2 there were
  // no auxiliary fields.
  const isMainTls = !fields.has('tls-port') && (isTls || fields.has('tcp-port'));
  return {
    ip,
    port: numberOf(fields.get('tcp-port') ?? (isMainTls ? '0' : main), MAX_PORT),
    tlsPort: numberOf(fields.get('tls-port') ?? (isMainTls ? main : '0'), MAX_PORT),
    busPort: numberOf(busPort ?? String(Number(main) + 10000), MAX_PORT),
    hostname,
    humanName: fields.get('nodename') ?? '',
    // nodes.conf does not store the zone, because Redis has no such field. The node's next heartbeat supplies it.
    zone: '',
    groupId: idOf(fields.get('shard-id') ?? id),
  };
}

function parseRange(word: string): SlotRange {
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(word) ?? refuse(`invalid slots "${word}"`);
  return [numberOf(first, Number(last)), numberOf(last, SLOTS - 1)];
}

function numberOf(word: string, max = Number.MAX_SAFE_INTEGER): number {
  return /^\d+$/.test(word) && Number(word) <= max ? Number(word) : refuse(`invalid number "${word}"`);
}

function idOf(word: string): string {
  return isNodeId(word) ? word : refuse(`invalid id "${word}"`);
}

function refuse(reason: string): never {
  throw new Error(reason);
}
