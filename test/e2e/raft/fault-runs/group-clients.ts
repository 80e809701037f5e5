/** Connection pools for all machines, and the classification of replies by whether the command took effect. */

import { decodeReply, type Reply, ReplyError } from '../../../support/reply-reader.ts';
import type { Command, RespClient } from '../../../support/resp-client.ts';
import { pauseFor } from '../../../support/wait-until.ts';
import type { Outcome } from '../../checkers/list-append.ts';
import type { Roll } from '../../checkers/list-append-clients.ts';
import type { GroupMachine } from './group-machine.ts';
import { pick } from './run-plan.ts';

const NO_EFFECT = /^(TRYAGAIN|CLUSTERDOWN|MOVED|LOADING|NOSPACE|EXECABORT|UNBLOCKED|SNAPSHOT) /;
/** These errors are normal results, which the model checks. */
const RESULTS = /^ERR (no such key|value is not an integer)/;
const CLOSED = new ReplyError('CLOSED by the server');
const LINEARIZABLE = ['LOG', 'INDEX', 'LEASE'];
/**
 * A machine with this many outstanding requests receives new requests at a lower rate. Requests must not stop entirely,
 * because a stale read is detectable only in a request sent after another leader's write.
 */
const CROWD = 16;
const CROWDED_PAUSE_MS = 100;
const MAX_OPEN = 60;

/**
 * Classifies a reply as in Jepsen: 'ok' if the command took effect, 'fail' if it did not, and 'info' if the outcome is
 * unknown. Throws on an error that no client should receive.
 */
export function outcomeOf(reply: Reply): Outcome {
  if (!(reply instanceof ReplyError) || RESULTS.test(reply.message)) return 'ok';
  if (NO_EFFECT.test(reply.message)) return 'fail';
  if (reply === CLOSED || reply.message.startsWith('UNKNOWN ')) return 'info';
  throw new Error(`unexpected error: ${reply.message}`);
}

export const allOk = (replies: Reply[]): boolean => replies.every((reply) => outcomeOf(reply) === 'ok');

/** Sends a pipeline. */
export type Send = (...commands: Command[]) => Promise<Reply[]>;

interface Pool {
  readonly machine: GroupMachine;
  readonly idle: RespClient[];
  open: number;
  nextMs: number;
}

export class GroupClients {
  /** Counts the errors by their first word. */
  readonly errors: Record<string, number> = {};
  private readonly pools: Pool[];
  private readonly roll: Roll;
  /** The target of the last MOVED redirect for each slot range (see `KeySet.area`). */
  private readonly hints: (Pool | undefined)[] = [];

  constructor(machines: readonly GroupMachine[], roll: Roll) {
    this.pools = machines.map((machine) => ({ machine, idle: [], open: 0, nextMs: 0 }));
    this.roll = roll;
  }

  private get usable(): Pool[] {
    const nowMs = performance.now();
    const hasCapacity = ({ open, nextMs }: Pool) => open < CROWD || (open < MAX_OPEN && nowMs >= nextMs);
    return this.pools.filter((pool) => pool.machine.isUp && hasCapacity(pool));
  }

  /**
   * Runs `work` on a connection to one of the running machines. The connection uses the read mode `mode`, or a random
   * linearizable mode by default. Returns undefined if no connection was available.
   */
  async use<T>(area: number, work: (send: Send) => Promise<T>, mode?: Command): Promise<T | undefined> {
    const { usable, roll } = this;
    if (usable.length === 0) return undefined;
    const hint = this.hints[area];
    const pool = hint && !mode && usable.includes(hint) && roll(4) > 0 ? hint : pick(roll, usable);
    pool.open++;
    pool.nextMs = performance.now() + CROWDED_PAUSE_MS;
    try {
      while (pool.idle.at(-1)?.isLost) pool.idle.pop();
      const connection = pool.idle.pop() ?? (await pool.machine.connect());
      if (connection === null) return void (await pauseFor(CROWDED_PAUSE_MS));
      // Do not await this call, so that the following commands are also sent to a server that is stopped by SIGSTOP.
      void connection.callRaw(['CLIENT', 'CONSISTENCY', ...(mode ?? [pick(roll, LINEARIZABLE)])]).then(
        (reply) => reply[0] === 43 || connection.close(),
        () => {},
      );
      const result = await work((...commands) => this.send(connection, area, commands));
      pool.idle.push(connection);
      return result;
    } finally {
      pool.open--;
    }
  }

  private async send(connection: RespClient, area: number, commands: Command[]): Promise<Reply[]> {
    const replies = await Promise.all(
      connection.pipelineEach(commands).map((reply) => reply.then(decodeReply, () => CLOSED)),
    );
    for (const [i, reply] of replies.entries()) {
      if (outcomeOf(reply) === 'ok') continue;
      const [code, , address] = (reply as ReplyError).message.split(/[ :]/);
      this.errors[code] = (this.errors[code] ?? 0) + 1;
      if (code === 'MOVED')
        this.hints[area] = this.pools.find(({ machine }) => [machine.address, machine.name].includes(address));
      // Close the connection after a failed CLIENT SNAPSHOT OFF, because it would otherwise keep reading from its
      // snapshot.
      if (commands[i][2] === 'OFF') connection.close();
    }
    return replies;
  }

  close(): void {
    for (const { idle } of this.pools) for (const connection of idle) connection.close();
  }
}
