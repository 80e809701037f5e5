/**
 * Continuously moves shards between workers, changes the number of workers, and moves connections between workers while
 * a test runs. The server needs `enable-debug-command`.
 */
import { dice } from '../e2e/checkers/concurrent-clients.ts';
import { ConnectionLost, type RespClient } from './resp-client.ts';
import type { ServerProcess } from './server-process.ts';
import { pauseFor, waitUntil } from './wait-until.ts';

const MAX_WORKERS = 3;
const MOVES_PER_STEP = 20;

export async function infoNumber(client: RespClient, field: string): Promise<number> {
  return Number(new RegExp(`^${field}:(\\d+)`, 'm').exec(String(await client.must('INFO')))?.[1]);
}

export async function shardOwners(client: RespClient): Promise<number[]> {
  return Array.from(String(await client.must('INFO', 'shards')).matchAll(/owner=(\d+)/g), ([, owner]) => Number(owner));
}

export function untilRetired(client: RespClient): Promise<void> {
  return waitUntil('no worker retires', async () => (await infoNumber(client, 'workers_retiring')) === 0);
}

export class WorkerChurn {
  /** The number of shard moves that INFO last reported. */
  moves = 0;
  /** The number of threads that have started and exited again. */
  endedThreads = 0;
  /** Rejects if a change fails. Resolves after `stop`, or when the server has exited. */
  readonly done: Promise<void>;
  private stops = false;

  static async begin(server: ServerProcess, seed: number): Promise<WorkerChurn> {
    return new WorkerChurn(await server.connect(), dice(seed));
  }

  private constructor(client: RespClient, roll: (limit: number) => number) {
    this.done = this.run(client, roll).catch((error) => {
      if (!(error instanceof ConnectionLost)) throw error;
    });
  }

  stop(): Promise<void> {
    this.stops = true;
    return this.done;
  }

  private async run(client: RespClient, roll: (limit: number) => number): Promise<void> {
    const shards = await infoNumber(client, 'shards');
    const serveWith = async (workers: number): Promise<void> => {
      await client.must('CONFIG', 'SET', 'workers', workers);
      for (let i = 0; i < MOVES_PER_STEP; i++, await pauseFor(roll(10)))
        await client.must('DEBUG', 'MOVE-SHARD', roll(shards), roll(workers));
      await client.must('DEBUG', 'SHUFFLE-CLIENTS');
      this.moves = await infoNumber(client, 'shard_moves');
    };
    while (!this.stops) {
      await serveWith(MAX_WORKERS);
      // Lower and immediately raise the worker count, so that workers that have just begun to retire return to service.
      await client.must('CONFIG', 'SET', 'workers', 1);
      await serveWith(MAX_WORKERS);
      const fewer = 1 + roll(MAX_WORKERS - 1);
      await serveWith(fewer);
      await untilRetired(client);
      this.endedThreads += MAX_WORKERS - fewer;
    }
    client.close();
  }
}
