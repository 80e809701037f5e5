/**
 * A client that appends unique values to two lists in one transaction, and uses WAIT to learn whether a replica has
 * them. The lists reveal missing, duplicated or reordered values, and partly applied transactions.
 */
import { ReplyError } from '../../support/reply-reader.ts';
import { type Command, ConnectionLost, type RespClient } from '../../support/resp-client.ts';
import { pauseFor } from '../../support/wait-until.ts';

const VALUES_PER_WAIT = 4;
const WAIT_MS = 50;
/** This pause leaves CPU time for the servers. */
const PAUSE_MS = 5;
/** A master that has become a replica replies with these errors. */
const DEMOTED = /^(READONLY|UNBLOCKED|LOADING|EXECABORT|ERR WAIT cannot be used with replica)/;

/**
 * Selects which values must exist: those that the master has acknowledged, those that a replica has acknowledged, or
 * none.
 */
export type Promised = 'answered' | 'replicated' | 'none';

export class UniqueWriter {
  /** The keys are in different shards, even if there are only two. */
  readonly keys: readonly string[];
  /** The number of values acknowledged by the master (`answered`) and by a replica (`replicated`). */
  answered = 0;
  replicated = 0;
  private sent = 0;
  private readonly name: string;
  private isStopped = false;
  private readonly failure: Promise<Error | null>;

  /** Writes until `stop` is called, the connection is lost, or the server is no longer a master. */
  constructor(client: RespClient, name: string) {
    this.name = name;
    this.keys = [`{a}${name}`, `{b}${name}`];
    this.failure = this.write(client)
      .catch((error: Error) => (error instanceof ConnectionLost ? null : error))
      .finally(() => client.close());
  }

  private async write(client: RespClient): Promise<Error | null> {
    while (!this.isStopped) {
      const replies = await client.pipeline(Array.from({ length: VALUES_PER_WAIT }, () => this.next()).flat());
      let refusal = replies.flat().find((reply) => reply instanceof ReplyError);
      if (refusal === undefined) {
        this.answered = this.sent;
        const replicas = await client.call('WAIT', 1, WAIT_MS);
        if (replicas instanceof ReplyError) refusal = replicas;
        else if (replicas !== 0) this.replicated = this.sent;
      }
      if (refusal !== undefined) return DEMOTED.test(refusal.message) ? null : new Error(refusal.message);
      await pauseFor(PAUSE_MS);
    }
    return null;
  }

  private next(): Command[] {
    const value = `${this.name}:${this.sent++}`;
    return [['MULTI'], ...this.keys.map((key) => ['RPUSH', key, value]), ['EXEC']];
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    const failure = await this.failure;
    if (failure !== null) throw failure;
  }

  /**
   * Throws unless both lists contain the same prefix of the sent values, including all values guaranteed by `promised`.
   * Returns how many acknowledged values are missing.
   */
  async check(client: RespClient, promised: Promised): Promise<number> {
    const { name } = this;
    const lists = (await Promise.all(this.keys.map((key) => client.must('LRANGE', key, 0, -1)))) as string[][];
    for (const list of lists) {
      const wrong = list.findIndex((value, at) => value !== `${name}:${at}`);
      if (wrong >= 0) throw new Error(`${name}: ${list[wrong]} stands at position ${wrong}`);
    }
    const [first, second] = lists.map((list) => list.length);
    if (first !== second)
      throw new Error(`${name}: a transaction is torn, the lists have ${first} and ${second} values`);
    if (promised !== 'none' && first < this[promised])
      throw new Error(`${name}: ${promised} writes are lost, ${first} of ${this[promised]} exist`);
    return Math.max(this.answered - first, 0);
  }
}
