/** A host of the network with its own disk, and the server that runs there. */
import { once } from 'node:events';
import { mkdirSync, rmSync } from 'node:fs';
import net from 'node:net';
import { planted } from '../../../support/planted-server.ts';
import { type Reply, ReplyError } from '../../../support/reply-reader.ts';
import { type Command, RespClient } from '../../../support/resp-client.ts';
import { type Options, ServerProcess } from '../../../support/server-process.ts';
import { TIMEOUT_MS } from '../../../support/wait-until.ts';
import { LoopDisk } from '../../crash/loop-disk.ts';
import type { RunPlan } from './run-plan.ts';
import { addressOf, type SwitchedNetwork } from './switched-network.ts';

const PORT = 6379;
export const DISK_MEGABYTES = 128;

export class GroupMachine {
  readonly host: number;
  readonly disk = new LoopDisk(DISK_MEGABYTES);
  isMember = false;
  /** True while a fault affects this machine's process or disk. */
  isTaken = false;
  private readonly directory = `${this.disk.directory}/data`;
  private readonly network: SwitchedNetwork;
  private readonly plan: RunPlan;
  private readonly processes: ServerProcess[] = [];
  /** The process that should be alive. */
  private current: ServerProcess | null = null;
  private role: Options = {};

  constructor(host: number, network: SwitchedNetwork, plan: RunPlan) {
    this.host = host;
    this.network = network;
    this.plan = plan;
  }

  /** Starts on an empty directory. Without `member`, it creates the group. */
  join(member?: GroupMachine): Promise<void> {
    rmSync(this.directory, { recursive: true, force: true });
    mkdirSync(this.directory);
    this.role = member ? { 'raft-join': `${addressOf(member.host)}:${PORT}` } : { raft: 'yes' };
    this.isMember = true;
    return this.start();
  }

  /** Does not wait until the server is ready. */
  async start(): Promise<void> {
    const { command, nodeOptions, env } = planted(this.plan.plants ?? []);
    const args = [...this.network.entering(this.host), command.program, ...nodeOptions, ...command.args];
    const options = {
      bind: addressOf(this.host),
      'protected-mode': 'no',
      'enable-debug-command': 'yes',
      'connection-routing': 'even',
      'raft-election-timeout': this.plan.electionMs,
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

  /** Stops the server. It may already have exited with status 1 if its log matches `excuse`. */
  async end(signal: 'SIGKILL' | 'SIGTERM', excuse?: RegExp): Promise<void> {
    const server = this.current!;
    this.current = null;
    server.signal(signal);
    const exit = await server.exit();
    if (exit.code === 1 && excuse?.test(server.log())) return;
    if (signal === 'SIGKILL' ? exit.signal !== signal : exit.code !== 0)
      throw new Error(`the server of host ${this.host} ended with ${JSON.stringify(exit)}`);
  }

  /** Returns null if nothing is listening. */
  async connect(): Promise<RespClient | null> {
    const socket = net.connect({ host: addressOf(this.host), port: PORT, timeout: 2 * TIMEOUT_MS });
    socket.on('timeout', () => socket.destroy(new Error('silent')));
    return once(socket, 'connect').then(
      () => RespClient.speak(socket),
      () => null,
    );
  }

  /** A broken connection gives an error reply. */
  async ask(...command: Command): Promise<Reply> {
    const client = await this.connect();
    if (client === null) return new ReplyError('no connection');
    const reply = await client.call(...command).catch(({ message }: Error) => new ReplyError(message));
    client.close();
    return reply;
  }

  /** Returns the INFO raft fields of each region, plus `node_id`. The list is empty if the server does not reply. */
  async regions(): Promise<Record<string, string>[]> {
    const info = String(await this.ask('INFO', 'raft'));
    return Array.from(info.matchAll(/^raft_region\d+:(.*)$/gm), ([, fields]) => ({
      node_id: /raft_node_id:(\d+)/.exec(info)![1],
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
