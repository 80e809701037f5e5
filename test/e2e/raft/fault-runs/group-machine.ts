/** A host in the test network, with its own disk and the server process that runs on it. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync } from 'node:fs';
import net from 'node:net';
import { planted } from '../../../support/planted-server.ts';
import { type Reply, ReplyError } from '../../../support/reply-reader.ts';
import { type Command, RespClient } from '../../../support/resp-client.ts';
import type { ServerCommand } from '../../../support/server-command.ts';
import { type Options, ServerProcess } from '../../../support/server-process.ts';
import { TIMEOUT_MS } from '../../../support/wait-until.ts';
import { LoopDisk } from '../../crash/loop-disk.ts';
import type { RunPlan } from './run-plan.ts';
import type { SwitchedNetwork } from './switched-network.ts';

const PORT = 6379;
const NODE_FIELDS = /^raft_((?:node|group)_id):(\w*)/gm;
const DISK_MEGABYTES = 128;

export class GroupMachine {
  readonly host: number;
  readonly disk = new LoopDisk(DISK_MEGABYTES);
  isMember = false;
  /** True while a fault affects this machine's process or disk. */
  isTaken = false;
  readonly directory = `${this.disk.directory}/data`;
  /** The settings that tell the server at its next start how to create or find its group. */
  role: Options = {};
  /** If set, the next start runs this program instead of the current version. */
  program: ServerCommand | null = null;
  private readonly network: SwitchedNetwork;
  private readonly plan: RunPlan;
  private readonly processes: ServerProcess[] = [];
  /** The process that is expected to be running, or null if the run has stopped it. */
  private current: ServerProcess | null = null;

  constructor(host: number, network: SwitchedNetwork, plan: RunPlan) {
    this.host = host;
    this.network = network;
    this.plan = plan;
  }

  get address(): string {
    return this.network.addressOf(this.host);
  }

  /** The machine's host name, which resolves only in runs that mount their own hosts file. */
  get name(): string {
    return `member-${this.host}.test`;
  }

  wipe(): void {
    rmSync(this.directory, { recursive: true, force: true });
    mkdirSync(this.directory);
  }

  /** Allocates all free space on the disk. Returns a function that releases the space. */
  fillDisk(): () => void {
    const filler = `${this.disk.directory}/filler`;
    // fallocate fails, but keeps all blocks that it has allocated.
    spawnSync('fallocate', ['--length', `${DISK_MEGABYTES}M`, filler]);
    return () => rmSync(filler);
  }

  /**
   * Starts the server with an empty data directory. It joins the group of `member`, or creates a group if `member` is
   * omitted.
   */
  join(member?: GroupMachine): Promise<void> {
    this.wipe();
    this.role = member ? { 'raft-join': `${member.address}:${PORT}` } : { raft: 'yes' };
    this.isMember = true;
    return this.start();
  }

  /** Starts the server, without waiting until it is ready. */
  async start(): Promise<void> {
    const { command: present, nodeOptions, env } = planted(this.plan.plants ?? []);
    const command = this.program ?? present;
    const node = [command.program, ...(this.plan.nodeOptions ?? []), ...nodeOptions];
    const args = [...this.network.entering(this.host), ...node, ...command.args];
    const options = {
      bind: this.address,
      'protected-mode': 'no',
      'enable-debug-command': 'yes',
      'connection-routing': 'even',
      'raft-election-timeout': this.plan.electionMs,
      'raft-wait': 3000,
      ...this.plan.settings,
      ...this.role,
    };
    const inNamespace = { ...command, program: 'nsenter', args };
    this.current = await ServerProcess.spawn({
      command: inNamespace,
      env,
      options,
      directory: this.directory,
      port: PORT,
    });
    this.processes.push(this.current);
  }

  get isUp(): boolean {
    return this.current !== null;
  }

  get hasDied(): boolean {
    return this.current?.running === false;
  }

  signal(signal: NodeJS.Signals): void {
    this.current?.signal(signal);
  }

  /**
   * Stops the server with `signal`, and throws if it exits in an unexpected way. Exit status 1 is accepted if the
   * server's log matches `excuse`.
   */
  async end(signal: 'SIGKILL' | 'SIGTERM', excuse?: RegExp): Promise<void> {
    const server = this.current!;
    this.current = null;
    server.signal(signal);
    const exit = await server.exit();
    if (exit.code === 1 && excuse?.test(server.log())) return;
    if (signal === 'SIGKILL' ? exit.signal !== signal : exit.code !== 0)
      throw new Error(`the server of host ${this.host} ended with ${JSON.stringify(exit)}`);
  }

  /** Connects to the server. Returns null if the connection cannot be established. */
  async connect(): Promise<RespClient | null> {
    const socket = net.connect({ host: this.address, port: PORT, timeout: 2 * TIMEOUT_MS });
    socket.on('timeout', () => socket.destroy(new Error('silent')));
    return once(socket, 'connect').then(
      () => RespClient.speak(socket),
      () => null,
    );
  }

  /** Sends one command on a new connection. A connection failure is returned as a `ReplyError`, not thrown. */
  async ask(...command: Command): Promise<Reply> {
    const client = await this.connect();
    if (client === null) return new ReplyError('no connection');
    const reply = await client.call(...command).catch(({ message }: Error) => new ReplyError(message));
    client.close();
    return reply;
  }

  /**
   * Returns one object per region with its INFO raft fields, the node and group ids, and the comma-separated ids of
   * all `members`. The list is empty if the server does not reply.
   */
  async regions(): Promise<Record<string, string>[]> {
    const info = String(await this.ask('INFO', 'raft'));
    const members = Array.from(info.matchAll(/^raft_member(\d+):/gm), ([, id]) => id);
    return Array.from(info.matchAll(/^raft_region\d+:(.*)$/gm), ([, fields]) => ({
      ...Object.fromEntries(Array.from(info.matchAll(NODE_FIELDS), ([, name, value]) => [name, value])),
      members: members.sort().join(),
      ...Object.fromEntries(fields.split(',').map((field) => field.split('='))),
    }));
  }

  log(): string {
    return this.processes.map((server) => server.log()).join('');
  }

  async remove(): Promise<void> {
    this.current = null;
    for (const server of this.processes) await server.remove();
    await this.disk.remove();
  }
}
