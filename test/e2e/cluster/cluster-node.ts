/** Wraps one node of a Redis Cluster (Skein or Redis), with the queries that tests need. */
import { once } from 'node:events';
import net from 'node:net';
import type { Reply } from '../../support/reply-reader.ts';
import { type Command, RespClient } from '../../support/resp-client.ts';
import type { ServerCommand } from '../../support/server-command.ts';
import type { ServerGroup, ServerProcess, StartOptions } from '../../support/server-process.ts';

export const HOST = '127.0.0.1';
const BUS_PORT_OFFSET = 10_000;

/** A line of CLUSTER NODES. */
export interface NodeLine {
  readonly id: string;
  readonly address: string;
  readonly flags: readonly string[];
  /** The master's id, or `-` if this node is a master. */
  readonly master: string;
  readonly epoch: number;
  readonly connected: boolean;
  /** Examples: `5`, `0-5460`, `[7->-id]`. */
  readonly slots: readonly string[];
}

function parseNodeLine(line: string): NodeLine {
  const [id, address, flags, master, , , epoch, link, ...slots] = line.split(' ');
  return { id, address, flags: flags.split(','), master, epoch: Number(epoch), connected: link === 'connected', slots };
}

function fieldsOf(info: Reply): Record<string, string> {
  return Object.fromEntries([...String(info).matchAll(/^([^:\r\n]+):(.*)$/gm)].map(([, name, value]) => [name, value]));
}

/** `address` is `host:port`. */
export async function connectTo(address: string): Promise<RespClient> {
  const [host, port] = address.split(':');
  const socket = net.connect(Number(port), host);
  await once(socket, 'connect');
  return RespClient.speak(socket);
}

export class ClusterNode {
  readonly host: string;
  readonly kind: ServerCommand['kind'];
  id = '';
  server: ServerProcess;
  /** The connection that `call` and `must` use. */
  client!: RespClient;
  private readonly servers: ServerGroup;

  private constructor(servers: ServerGroup, start: StartOptions, server: ServerProcess) {
    this.servers = servers;
    this.host = String(start.options?.['bind'] ?? HOST);
    this.kind = start.command.kind;
    this.server = server;
  }

  static async start(servers: ServerGroup, start: StartOptions): Promise<ClusterNode> {
    const server = await servers.start(start);
    const node = new ClusterNode(servers, start, server);
    node.client = await connectTo(node.address);
    node.id = String(await node.must('CLUSTER', 'MYID'));
    return node;
  }

  get port(): number {
    return this.server.port;
  }

  get busPort(): number {
    return this.port + BUS_PORT_OFFSET;
  }

  /** Returns the address in the format of MOVED and redis-cli. */
  get address(): string {
    return `${this.host}:${this.port}`;
  }

  call(...command: Command): Promise<Reply> {
    return this.client.call(...command);
  }

  must(...command: Command): Promise<Reply> {
    return this.client.must(...command);
  }

  async info(...sections: string[]): Promise<Record<string, string>> {
    return fieldsOf(await this.must('INFO', ...sections));
  }

  async clusterInfo(): Promise<Record<string, string>> {
    return fieldsOf(await this.must('CLUSTER', 'INFO'));
  }

  /** Returns the lines of CLUSTER NODES, sorted by id. */
  async view(): Promise<NodeLine[]> {
    const text = String(await this.must('CLUSTER', 'NODES'));
    return text.trim().split('\n').sort().map(parseNodeLine);
  }

  /** Returns this node's CLUSTER NODES line for another node. */
  async lineOf(node: ClusterNode): Promise<NodeLine | undefined> {
    return (await this.view()).find(({ id }) => id === node.id);
  }

  async isMaster(): Promise<boolean> {
    return (await this.info('replication'))['role'] === 'master';
  }

  /** Kills the process with SIGKILL and keeps its directory. */
  async kill(): Promise<void> {
    await this.server.kill();
  }

  /** Starts a new process on the same directory and port. The old one must have exited. */
  async restart(changes: Partial<StartOptions> = {}): Promise<void> {
    this.server = this.servers.add(await this.server.restart(changes));
    this.client = await connectTo(this.address);
  }
}
