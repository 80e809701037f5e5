/**
 * Runs a server with a small heap and low limits, and measures the cost of each command invocation. Work is measured as
 * the process CPU time, reported by the kernel, between two replies to a second client (the bystander). The measurement
 * therefore depends neither on machine load nor on a handler's own accounting.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { ServerProcess } from '../../support/server-process.ts';
import type { Line } from './hostile-lines.ts';
import { filling, restoring, TYPES } from './large-values.ts';

const MS_PER_TICK = 10;
/**
 * Limit on the CPU time during which no other client is served. Bounded commands use a fraction of it, and unbounded
 * commands use a multiple.
 */
export const MAX_PIECE_MS = 6000;
/**
 * CPU time after which the client disconnects, because a command that runs in steps could otherwise continue until its
 * timeout.
 */
const MAX_WATCHED_MS = 400;
const LIMITS = {
  maxmemory: '100mb',
  'client-output-buffer-limit': ['normal', '16mb', '16mb', 0],
} as const;

export interface Cost {
  /** The longest stretch of CPU time during which no other client was served. */
  pieceMs: number;
  peakBytes: number;
  /** The beginning of the reply. */
  reply: string;
}

export class WatchedServer {
  private readonly process: ServerProcess;
  private readonly bystander: RespClient;

  private constructor(process: ServerProcess, bystander: RespClient) {
    this.process = process;
    this.bystander = bystander;
  }

  static async start(plants: readonly Plant[] = []): Promise<WatchedServer> {
    const { command, nodeOptions, env } = planted(plants);
    const process = await ServerProcess.start({
      command,
      env,
      nodeOptions: [...nodeOptions, '--max-old-space-size=256'],
      options: LIMITS,
      skeinOptions: { workers: 1, shards: 2 },
    });
    const server = new WatchedServer(process, await process.connect());
    await server.mustAll(filling());
    return server;
  }

  /** False if a command crashed the server, or blocked it for so long that it was killed. */
  get isAlive(): boolean {
    return !this.bystander.isLost;
  }

  remove(): Promise<void> {
    return this.process.remove();
  }

  private async mustAll(commands: readonly Command[]): Promise<void> {
    for (const [i, reply] of (await this.bystander.pipeline(commands)).entries())
      if (reply instanceof ReplyError) throw new Error(`${commands[i].slice(0, 2).join(' ')}: ${reply.message}`);
  }

  private cpuMs(): number {
    const fields = readFileSync(`/proc/${this.process.pid}/stat`, 'latin1').split(') ')[1].split(' ');
    return (Number(fields[11]) + Number(fields[12])) * MS_PER_TICK;
  }

  get residentBytes(): number {
    return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${this.process.pid}/status`, 'latin1'))![1]) * 1024;
  }

  private peakBytes(): number {
    return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${this.process.pid}/status`, 'latin1'))![1]) * 1024;
  }

  /**
   * Runs one invocation, including the background work that it triggers, and then reverts its changes. If the server
   * crashes, `pieceMs` and `peakBytes` are Infinity.
   */
  async run({ words, subject }: Line, writes: boolean): Promise<Cost> {
    const { bystander } = this;
    const isDefinition = writes && words[0].startsWith('FT.');
    if (isDefinition)
      await bystander.must(...'FT.CREATE old ON JSON PREFIX 1 doc:json:0 SCHEMA $.n NUMERIC'.split(' '));
    writeFileSync(`/proc/${this.process.pid}/clear_refs`, '5');
    const builds = isDefinition
      ? [
          ['FT.INFO', 'new'],
          ['FT.INFO', 'old'],
        ]
      : [];
    const cost = await this.watch(Buffer.concat([words, ...builds, ['QUIT']].map(frame)));
    if (!writes || !this.isAlive) return cost;
    const drops = isDefinition
      ? [
          ['FT.DROPINDEX', 'new'],
          ['FT.DROPINDEX', 'old'],
        ]
      : [];
    await bystander.pipeline([...drops, ['DEL', 'target']]);
    if (TYPES.includes(subject)) await this.mustAll([['DEL', subject], ...restoring([subject])]);
    return cost;
  }

  private async watch(request: Buffer): Promise<Cost> {
    const cost: Cost = { pieceMs: 0, peakBytes: 0, reply: '' };
    const socket = net.connect(this.process.port, '127.0.0.1');
    socket.on('data', (bytes) => (cost.reply ||= bytes.toString('latin1', 0, 100).split('\r')[0]));
    // The server closes the connection if the reply exceeds the client output buffer limit.
    socket.on('error', () => {});
    socket.write(request);
    const beganMs = this.cpuMs();
    let servedMs = beganMs;
    const guard = setInterval(() => {
      if (!this.isAlive || this.cpuMs() - servedMs <= MAX_PIECE_MS) return;
      Object.assign(cost, { pieceMs: this.cpuMs() - servedMs, peakBytes: this.peakBytes() });
      this.process.signal('SIGKILL');
      clearInterval(guard);
    }, 100);
    try {
      for (let isBlocked = false; !socket.closed && !isBlocked && servedMs - beganMs < MAX_WATCHED_MS;) {
        const [, clients] = await this.bystander.pipeline([['DBSIZE'], ['INFO', 'clients']]);
        isBlocked = !String(clients).includes('blocked_clients:0');
        const nowMs = this.cpuMs();
        cost.pieceMs = Math.max(cost.pieceMs, nowMs - servedMs);
        servedMs = nowMs;
      }
      cost.peakBytes = this.peakBytes();
    } catch (error) {
      if (this.isAlive) throw error;
      if (cost.pieceMs <= MAX_PIECE_MS) cost.pieceMs = cost.peakBytes = Number.POSITIVE_INFINITY;
    }
    clearInterval(guard);
    socket.destroy();
    return cost;
  }
}
