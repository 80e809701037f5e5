/** Helpers for `--cluster`: a connection to each node, and a parser for CLUSTER NODES. */
import type { CliOptions } from './cli-options.ts';
import { ClientSession, CommandFailed, type Console } from './client-session.ts';

export const SLOTS = 16_384;

export interface NodeAddress {
  readonly host: string;
  readonly port: number;
}

/** The first and the last slot. */
export type SlotRange = readonly [number, number];

/** A line of CLUSTER NODES. */
export interface NodeLine extends NodeAddress {
  readonly id: string;
  readonly busPort: number;
  readonly flags: readonly string[];
  /** The id of its master, or null for a master. */
  readonly master: string | null;
  readonly ranges: readonly SlotRange[];
  readonly migrating: readonly number[];
  readonly importing: readonly number[];
}

export const addressText = ({ host, port }: NodeAddress): string => `${host}:${port}`;

export const slotCount = ({ ranges }: Pick<NodeLine, 'ranges'>): number =>
  ranges.reduce((sum, [first, last]) => sum + last - first + 1, 0);

/** Parses `host:port`, `[host]:port` or `host:port@bus`. Returns null for anything else. */
export function parseAddress(text: string): NodeAddress | null {
  const parts = /^\[?(.*?)\]?:(\d+)(@.*)?$/.exec(text);
  return parts === null || Number(parts[2]) > 65535 ? null : { host: parts[1], port: Number(parts[2]) };
}

/** Parses the reply to CLUSTER NODES. Throws CommandFailed. */
export const parseNodeLines = (text: string): NodeLine[] => text.split('\n').filter(Boolean).map(parseLine);

function parseLine(line: string): NodeLine {
  const [id, address = '', flags, master, , , , , ...slots] = line.split(' ');
  const parsed = parseAddress(address);
  if (parsed === null) throw new CommandFailed(`CLUSTER NODES has an invalid line: ${line}`);
  const open = (arrow: string): number[] =>
    slots.filter((word) => word.includes(arrow)).map((word) => Number.parseInt(word.slice(1), 10));
  const bounds = slots.filter((word) => /^\d/.test(word)).map((word) => word.split('-').map(Number));
  return {
    id,
    ...parsed,
    flags: flags.split(','),
    master: master === '-' ? null : master,
    busPort: Number(/@(\d+)/.exec(address)?.[1]),
    ranges: bounds.map(([first, last = first]) => [first, last]),
    migrating: open('->-'),
    importing: open('-<-'),
  };
}

/**
 * Returns a canonical string for the slot assignment in `view`. It is equal for nodes that agree on the owner of every
 * slot.
 */
export function slotOwners(view: readonly NodeLine[]): string {
  const owners = view.filter(({ ranges }) => ranges.length > 0).map(({ id, ranges }) => `${id} ${ranges.join(' ')}`);
  return owners.sort().join('\n');
}

/** Formats a node as redis-cli does. `replicas` is the node's number of replicas. */
export function describeNode(
  node: Pick<NodeLine, 'id' | 'host' | 'port' | 'master' | 'ranges'>,
  replicas: number,
  isPlanned = false,
): string {
  const ranges = node.ranges.map(([first, last]) => (first === last ? `[${first}]` : `[${first}-${last}]`));
  const isMaster = node.master === null;
  const slots = `   slots:${ranges.join(',')} (${slotCount(node)} slots) ${isMaster ? 'master' : 'slave'}\n`;
  const head = `${isMaster ? 'M' : 'S'}: ${node.id} ${addressText(node)}\n`;
  if (!isMaster) return `${head}${isPlanned ? '' : slots}   replicates ${node.master}\n`;
  return `${head}${slots}${replicas === 0 ? '' : `   ${replicas} additional replica(s)\n`}`;
}

/** A connection to one node, created with `open`. */
export class NodeLink implements NodeAddress {
  readonly host: string;
  readonly port: number;
  private readonly session: ClientSession;

  private constructor({ host, port }: NodeAddress, options: CliOptions, console: Console) {
    this.host = host;
    this.port = port;
    this.session = new ClientSession({ ...options, host, port, socket: '', db: 0 }, console, false);
  }

  /** Connects with the credentials and TLS settings in `options`. On failure, prints the error and returns null. */
  static async open(address: NodeAddress, options: CliOptions, console: Console): Promise<NodeLink | null> {
    const link = new NodeLink(address, options, console);
    return (await link.session.connect()) ? link : null;
  }

  get ip(): string {
    return this.session.connection.remoteAddress;
  }

  /** Returns the text of a command's reply. Throws CommandFailed for an error reply, and LinkError. */
  async runOrThrow(...words: readonly (string | number)[]): Promise<string> {
    const { kind, text } = await this.session.ask(words.map(String));
    if (kind !== 'error') return text;
    if (text.includes('cluster support disabled'))
      throw new CommandFailed(`[ERR] Node ${addressText(this)} is not configured as a cluster node.`);
    throw new CommandFailed(`[ERR] Node ${addressText(this)} replied with error:\n${text}`);
  }

  /**
   * Returns the parsed CLUSTER NODES of this node. The first entry is the node itself, with the address of this
   * connection.
   */
  async view(): Promise<NodeLine[]> {
    const lines = parseNodeLines(await this.runOrThrow('CLUSTER', 'NODES'));
    const own = lines.find(({ flags }) => flags.includes('myself'));
    if (own === undefined) throw new CommandFailed(`[ERR] Node ${addressText(this)} does not list itself.`);
    return [{ ...own, host: this.host, port: this.port }, ...lines.filter((line) => line !== own)];
  }
}
