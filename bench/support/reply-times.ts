/** Measures client latency while the server does other work. */
import type { Command, RespClient } from '../../test/support/resp-client.ts';

/** Shortest time between two commands of a probe. */
const PROBE_MS = 1;

/** Sends commands one at a time on one connection until `stop`, and records each round-trip time in `times`, in ms. */
export class Probe {
  times: number[] = [];
  private stopped = false;
  private readonly client: RespClient;
  private readonly command: (turn: number) => Command;
  private readonly done: Promise<void>;

  constructor(client: RespClient, command: (turn: number) => Command) {
    this.client = client;
    this.command = command;
    this.done = this.run();
  }

  private async run(): Promise<void> {
    for (let turn = 0; !this.stopped; turn++) {
      const began = performance.now();
      await this.client.callRaw(this.command(turn));
      const ms = performance.now() - began;
      this.times.push(ms);
      if (ms < PROBE_MS) await new Promise((resolve) => setTimeout(resolve, PROBE_MS - ms));
    }
  }

  async stop(): Promise<void> {
    this.stopped = true;
    await this.done;
    this.client.close();
  }
}

export function percentile(times: readonly number[], share: number): number {
  const sorted = times.toSorted((a, b) => a - b);
  return sorted.length === 0 ? 0 : sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))];
}
