/**
 * Writers that use real client libraries to add numbers to sets until they are stopped. Each writer uses its own set,
 * and continues after an error.
 */
import { spawn, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Cluster, Redis } from 'ioredis';
import { pauseFor, within } from '../../support/wait-until.ts';

const PYTHON = '/usr/bin/python3';
const hasRedisPy = process.env['CI'] === 'true' || spawnSync(PYTHON, ['-c', 'import redis']).status === 0;
const ignore = (): void => {};

interface Waiter {
  until(what: string, condition: () => boolean): Promise<void>;
}

export class LibraryWriters {
  /** Maps the key of each writer's set to its acknowledged members. */
  readonly acknowledged = new Map<string, string[]>();
  readonly endings: (() => unknown)[] = [];

  add(key: string, add: (key: string, member: string) => Promise<unknown>, close: () => unknown): void {
    const members: string[] = [];
    let isOver = false;
    this.acknowledged.set(key, members);
    this.endings.push(() => {
      isOver = true;
      return close();
    });
    void (async () => {
      for (let i = 0; !isOver; i++) {
        await within(key, add(key, String(i)), 5000).then(() => members.push(String(i)), ignore);
        await pauseFor(20);
      }
    })();
  }

  addIoredis(key: string, client: Redis | Cluster): void {
    client.on('error', ignore);
    this.add(
      key,
      (set, member) => client.sadd(set, member),
      () => client.disconnect(),
    );
  }

  addPython(key: string, mode: string, nodes: readonly { port: number }[]): void {
    if (!hasRedisPy) return;
    const members: string[] = [];
    const args = [join(import.meta.dirname, 'redis-py-writer.py'), mode, key, ...nodes.map(({ port }) => String(port))];
    const child = spawn(PYTHON, args, { stdio: ['ignore', 'pipe', 'ignore'] });
    createInterface(child.stdout).on('line', (line) => members.push(line));
    this.acknowledged.set(key, members);
    this.endings.push(() => child.kill());
  }

  /** Waits for five more acknowledged writes of each writer. */
  async goOn(waiter: Waiter, except = ''): Promise<void> {
    const goals = [...this.acknowledged].map(([key, members]) => ({ key, members, goal: members.length + 5 }));
    for (const { key, members, goal } of goals)
      await waiter.until(`${key} goes on`, () => key === except || members.length >= goal);
  }

  async end(): Promise<void> {
    for (const end of this.endings.splice(0).reverse()) await end();
  }
}
