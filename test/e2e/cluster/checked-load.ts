/**
 * Runs clients that race on a few keys of each slot, and checks what they saw. The strings must be linearizable. Each
 * list gets unique numbers: it must contain each acknowledged number exactly once, and no rejected number.
 */

import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import { type Command, ConnectionLost } from '../../support/resp-client.ts';
import { pauseFor, TIMEOUT_MS, waitUntil, within } from '../../support/wait-until.ts';
import { dice, groupCommand, singleKeyCommand } from '../checkers/concurrent-clients.ts';
import { expectLinearizable, History } from '../checkers/history.ts';
import { isRefusal, RoutingClient, tagOfSlot } from './routing-client.ts';
import type { TestCluster } from './test-cluster.ts';

const CLIENTS = 6;
const PUSH_SCRIPT = "return redis.call('RPUSH', KEYS[1], ARGV[1])";
const WAIT_MS = 50;
/** A client stops waiting after this time, because the master may be suspended. */
const SILENCE_MS = 1000;

type Roll = (limit: number) => number;
/**
 * Outcome of a push. `unconfirmed` means that a master declared by `endanger` acknowledged the write, but WAIT did not
 * confirm that its replica received it.
 */
type Outcome = 'acknowledged' | 'unconfirmed' | 'unknown' | 'refused';

function keysOf(slot: number) {
  const tag = tagOfSlot(slot);
  const singles = [`${tag}a`, `${tag}b`];
  const pair = [`${tag}pair1`, `${tag}pair2`];
  const commands = [singleKeyCommand(singles), groupCommand(pair)];
  return { strings: [...singles, ...pair], commands, list: `${tag}list`, pushes: new Map<string, Outcome>() };
}

export class CheckedLoad {
  /** The slots that the clients use now. */
  slots: readonly number[];
  /** Counts the rejections by kind, and the outcomes of pushes. */
  readonly counts: Record<string, number> = {};
  answered = 0;
  private readonly cluster: TestCluster;
  private readonly history = new History();
  private readonly used = new Map<number, ReturnType<typeof keysOf>>();
  private readonly steps: Promise<unknown>[] = [];
  private readonly loops: Promise<void>[];
  private endangered: readonly number[] = [];
  private isOver = false;
  private failure: unknown = null;

  /** Each client pauses for `idleMs` between its commands. */
  constructor(cluster: TestCluster, slots: readonly number[], seed: number, idleMs = 0) {
    this.cluster = cluster;
    this.slots = slots;
    this.loops = Array.from({ length: CLIENTS }, (_, i) => this.loop(i, dice(seed * 1000 + i), idleMs));
  }

  /** Waits until the cluster has answered this many more commands. */
  async progress(commands: number): Promise<void> {
    const goal = this.answered + commands;
    await waitUntil('the clients go on', () => this.failure !== null || this.answered >= goal, TIMEOUT_MS, 1);
    if (this.failure) throw this.failure;
  }

  /**
   * Declares that the master of these slots may fail. Their strings are not used, and only pushes confirmed by WAIT
   * must survive.
   */
  async endanger(slots: readonly number[]): Promise<void> {
    this.endangered = slots;
    await within('open commands', Promise.all(this.steps), TIMEOUT_MS);
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await within('the last replies', Promise.all(this.loops), TIMEOUT_MS);
  }

  /** Stops the clients, reads all keys, and throws at the first violated guarantee. */
  async verify(): Promise<void> {
    await this.stop();
    if (this.failure) throw this.failure;
    const client = new RoutingClient(this.cluster.running);
    for (const [slot, { strings, list, pushes }] of this.used) {
      for (const key of strings) await this.cluster.until(key, () => this.record(client, slot, ['GET', key]));
      await this.cluster.until(list, async () => {
        const reply = await client.call('LRANGE', list, 0, -1);
        if (Array.isArray(reply)) this.checkList(list, reply, pushes);
        return Array.isArray(reply);
      });
    }
    client.close();
    expectLinearizable(this.history.operations, ([, key]) => String(key).replace(/\d$/, ''));
  }

  private checkList(list: string, elements: readonly Reply[], pushes: ReadonlyMap<string, Outcome>): void {
    const present = new Set(elements);
    if (present.size < elements.length) throw new Error(`${list} has an element twice`);
    for (const [element, outcome] of pushes) {
      const isThere = present.delete(element);
      if (outcome === 'acknowledged' && !isThere) throw new Error(`${list} has lost ${element} of ${pushes.size}`);
      if (outcome === 'refused' && isThere) throw new Error(`${list} has ${element}, which was refused`);
      if (outcome === 'unconfirmed') this.count(isThere ? 'unconfirmed and kept' : 'unconfirmed and lost');
    }
    if (present.size > 0) throw new Error(`${list} has elements that no client sent: ${[...present]}`);
  }

  private count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  private async loop(number: number, roll: Roll, idleMs: number): Promise<void> {
    const client = new RoutingClient(this.cluster.nodes, this.counts);
    try {
      while (!this.isOver) {
        this.steps[number] = this.step(client, roll);
        if (await this.steps[number]) this.answered++;
        else await pauseFor(2);
        if (idleMs > 0) await pauseFor(idleMs);
      }
    } catch (error) {
      this.failure ??= error;
    }
    client.close();
  }

  /** Returns true if the command has run. */
  private async step(client: RoutingClient, roll: Roll): Promise<boolean> {
    const slot = this.slots[roll(this.slots.length)];
    if (!this.used.has(slot)) this.used.set(slot, keysOf(slot));
    const { commands, list, pushes } = this.used.get(slot)!;
    if (roll(3) > 0 && !this.endangered.includes(slot)) return this.record(client, slot, commands[roll(2)](roll, 0));
    const element = String(pushes.size);
    pushes.set(element, 'unknown');
    const command = roll(4) === 0 ? ['EVAL', PUSH_SCRIPT, 1, list, element] : ['RPUSH', list, element];
    const outcome = await this.push(client, slot, command);
    pushes.set(element, outcome);
    return outcome === 'acknowledged';
  }

  private async push(client: RoutingClient, slot: number, command: Command): Promise<Outcome> {
    const isEndangered = this.endangered.includes(slot);
    const sent = this.send(client, slot, isEndangered ? [command, ['WAIT', 1, WAIT_MS]] : [command]);
    if (isEndangered) await within('a reply', sent, SILENCE_MS).catch(() => client.close());
    const replies = await sent;
    if (replies === null) return 'unknown';
    if (isRefusal(replies[0])) return 'refused';
    if (replies[0] instanceof ReplyError) throw new Error(`${command.join(' ')}: ${replies[0].message}`);
    return isEndangered && replies[1] !== 1 ? 'unconfirmed' : 'acknowledged';
  }

  private async record(client: RoutingClient, slot: number, input: Command): Promise<boolean> {
    const callMs = performance.now();
    const replies = await this.send(client, slot, [input]);
    if (replies !== null && isRefusal(replies[0])) return false;
    const returnMs = replies === null ? Infinity : performance.now();
    // No client pipelines, so the timestamps alone determine the order.
    this.history.operations.push({ client: this.history.newClient(), callMs, returnMs, input, output: replies?.[0] });
    return replies !== null;
  }

  /** Returns null if no reply arrived. */
  private async send(client: RoutingClient, slot: number, commands: readonly Command[]): Promise<Reply[] | null> {
    try {
      return await client.send(slot, commands);
    } catch (error) {
      if (!(error instanceof ConnectionLost)) throw error;
      this.count('no reply');
      client.forget(slot);
      return null;
    }
  }
}
