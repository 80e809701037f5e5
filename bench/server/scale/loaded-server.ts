/** A server whose workers make their own load (inner-load.ts). */
import net from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { SKEIN_FROM_SOURCE } from '../../../test/support/server-command.ts';
import { type Options, ServerProcess } from '../../../test/support/server-process.ts';
import { loadKeys } from '../../support/load-keys.ts';
import { KEYS, type Plan, socketName } from './load-plan.ts';

export class LoadedServer {
  readonly process: ServerProcess;

  private constructor(process: ServerProcess) {
    this.process = process;
  }

  /** Starts a server with this many workers, and fills it. */
  static async start(workers: number, settings: Options): Promise<LoadedServer> {
    const server = await ServerProcess.start({
      command: SKEIN_FROM_SOURCE,
      nodeOptions: ['--import', join(import.meta.dirname, 'inner-load.ts')],
      skeinOptions: { workers, 'min-workers': workers, 'auto-aof-rewrite-percentage': 0, ...settings },
      startsOver: true,
    });
    await loadKeys({ port: server.port, keys: KEYS, valueBytes: 8, order: 'scattered' });
    return new LoadedServer(server);
  }

  private async ask(worker: number, plan: Plan): Promise<number> {
    const socket = net.connect(join(this.process.directory, socketName(worker)));
    socket.write(JSON.stringify(plan));
    return Number(await text(socket));
  }

  /** Returns the commands per second of the first `workers` together. */
  async perSecond(workers: number, plan: Plan): Promise<number> {
    const rates = await Promise.all(Array.from({ length: workers }, (_, worker) => this.ask(worker, plan)));
    return rates.reduce((sum, rate) => sum + rate);
  }

  /** Returns the share of its time in which a lone worker holds a latch. */
  async heldShare(plan: Plan): Promise<number> {
    const [, share] = await Promise.all([this.ask(0, plan), this.ask(1, { task: 'watch', ms: plan.ms })]);
    return share;
  }
}
