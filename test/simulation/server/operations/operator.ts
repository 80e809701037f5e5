/** Performs the operations of a calm round, one at a time. Nothing disturbs them, so each must succeed and say so. */
import { inspect } from 'node:util';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { type Reply, ReplyError } from '../../../support/reply-reader.ts';
import { shownCommands } from '../history.ts';
import type { LineKind } from '../oracles/log-lines.ts';
import type { Settings } from '../plan.ts';
import type { Run } from '../run.ts';
import type { Server } from '../server.ts';
import type { TopologyName } from '../topologies/list.ts';
import { callAll } from '../workload/connection.ts';

/** The operator's own key. The oracles take it for one of the server's, and no client uses it. */
export const OWN_KEY = 'skein:operator';
const REPLY_MS = 45_000;
/** A copy applies a flush within this time after its reply. */
const FLUSH_DELAY_MS = 1000;

export interface Operation {
  /** The topologies in which it occurs. The default is all. */
  readonly topologies?: readonly TopologyName[];
  /** What the servers may log because of it. An operation that has no such list causes no refusal either. */
  readonly causes?: readonly LineKind[];
  /** Resolves with false if it was not possible, or if something that the guides name has made it fail. */
  run(operator: Operator, server: Server, choice: SeededChoice): Promise<unknown>;
}

export type Info = Record<string, string | undefined>;

export function textOf(reply: Reply): string {
  if (reply instanceof ReplyError) return reply.message;
  return typeof reply === 'string' ? reply : inspect(reply, { depth: null, breakLength: Infinity, compact: true });
}

export class Operator {
  readonly run: Run;
  private idle: Promise<void> = Promise.resolve();
  private name = '';
  private beganMs = 0;
  private readonly endsOfCauses: (() => void)[] = [];

  constructor(run: Run) {
    this.run = run;
  }

  /** Waits for the end of the current operation, and resolves with the time that this has taken. */
  async untilIdle(): Promise<number> {
    const { scheduler } = this.run;
    const fromMs = scheduler.nowMs;
    await this.idle;
    return scheduler.nowMs - fromMs;
  }

  /** Begins an operation. The previous one must have ended. */
  begin(name: string, operation: Operation, seed: number): void {
    this.idle = this.perform(name, operation, new SeededChoice(seed));
  }

  /** True if a client may have flushed data during the operation, which stops saves and migrations. */
  get hasMetFlush(): boolean {
    return this.run.history.requests.some(
      ({ unit, answeredMs }) =>
        answeredMs > this.beganMs - FLUSH_DELAY_MS && unit.lines.some(([name]) => /^(FLUSH|SWAPDB)/.test(name)),
    );
  }

  /** True if a server may refuse or evict data. */
  get hasMemoryLimit(): boolean {
    return this.run.servers.some(({ settings }) => (settings['maxmemory'] ?? '0') !== '0' || settings['memory-rule']);
  }

  /** Lets the servers log these kinds of line until the operation has ended. */
  allow(cause: string, ...kinds: LineKind[]): void {
    this.endsOfCauses.push(this.run.log.allow(cause, kinds));
  }

  /** Counts an expectation that does not apply, and returns false. */
  exempt(cause: string): false {
    this.run.history.reach(`the operation "${this.name}" is excused by ${cause}`);
    return false;
  }

  require(condition: boolean, problem: string): void {
    if (!condition) this.run.history.fail('operation', `${this.name}: ${problem}`);
  }

  /**
   * Sends commands, whose words are separated by spaces, on one connection. Each reply must match the pattern that
   * follows its command. Resolves with the last reply.
   */
  async expect(server: Server, ...pairs: (readonly [command: string, reply: RegExp])[]): Promise<Reply> {
    const { run } = this;
    const commands = pairs.map(([command]) => command.split(' '));
    run.history.note('operator', `sends to ${server.name}: ${shownCommands(commands)}`);
    const replies = await callAll(run, server.ip, commands, REPLY_MS);
    for (const [i, [command, pattern]] of pairs.entries()) {
      const text = replies === null ? 'nothing' : textOf(replies[i]);
      this.require(pattern.test(text), `${server.name} replies to ${command} with ${text} instead of ${pattern}`);
    }
    return replies?.at(-1) ?? null;
  }

  async configure(server: Server, change: Settings): Promise<void> {
    this.require(await this.run.configure(server, change), `${server.name} refuses ${JSON.stringify(change)}`);
  }

  until(what: string, findProblem: () => Promise<string | null> | string | null): Promise<void> {
    return this.run.until(`${what} in "${this.name}"`, findProblem, 'operation');
  }

  /** Waits until a section of INFO satisfies a condition, and resolves with it. */
  async untilInfo(server: Server, section: string, what: string, holds: (info: Info) => boolean): Promise<Info> {
    let info: Info = {};
    await this.until(what, async () =>
      holds((info = await this.run.info(server, section))) ? null : `${server.name} has ${JSON.stringify(info)}`,
    );
    return info;
  }

  /** Stops servers for less than any timeout between them. */
  suspend(servers: readonly Server[], ms: number): void {
    const { history, scheduler } = this.run;
    history.delays.push([scheduler.nowMs, scheduler.nowMs + 2 * ms]);
    for (const { life } of servers) life.process.suspend(ms);
  }

  private async perform(name: string, operation: Operation, choice: SeededChoice): Promise<void> {
    const { history, topology, servers, scheduler } = this.run;
    const server = choice.chance(0.35) ? topology.leader(choice) : choice.one(servers);
    this.name = name;
    this.beganMs = scheduler.nowMs;
    history.note(server.name, `OPERATION: ${name}`);
    if (operation.causes !== undefined) {
      history.countEvent(name, 1);
      this.allow('an operation', ...operation.causes);
    }
    const outcome = await operation.run(this, server, choice);
    const findProblem = async (): Promise<string | null> =>
      servers.every(({ isServing }) => isServing)
        ? ((await topology.settle()) ?? (await topology.findUnready?.()) ?? null)
        : 'one does not serve';
    if (operation.causes !== undefined) await this.until('the servers to agree', findProblem);
    if (outcome !== false) history.reach(successOf(name));
    for (const end of this.endsOfCauses.splice(0)) end();
  }
}

/** Returns the entry of `History.states` that counts an operation. */
export function successOf(name: string): string {
  return `the operation "${name}" succeeds`;
}
