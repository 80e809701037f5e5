/**
 * Checks that the replication stream has the order in which the writes of different clients have run. All clients push
 * to the same lists, so a copy differs from its master if two records change places, or if one is lost or repeated.
 */
import { ReplyError } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { eventually } from '../replication/info-waits.ts';
import { dice } from './concurrent-clients.ts';

const LISTS = Array.from({ length: 8 }, (_, n) => `shared:${n}`);
/** The longest pipeline of each client. A pipeline of one is a single command, which takes no ticket. */
const MAX_LENGTHS = [1, 1, 4, 32, 32, 128];

/** Pushes to the shared lists from several connections, until `stop` or until the server is no longer a master. */
export class DependentWrites {
  acknowledged = 0;
  private isStopped = false;
  private readonly writers: Promise<void>[];

  constructor(master: ServerProcess) {
    this.writers = MAX_LENGTHS.map(async (_, writer) => this.write(await master.connect(), writer));
  }

  private async write(client: RespClient, writer: number): Promise<void> {
    const roll = dice(writer);
    const push = (): Command => ['RPUSH', LISTS[roll(LISTS.length)], writer];
    while (!this.isStopped) {
      const replies = await client.pipeline(Array.from({ length: 1 + roll(MAX_LENGTHS[writer]) }, push));
      const errors = replies.filter((reply) => reply instanceof ReplyError);
      this.acknowledged += replies.length - errors.length;
      for (const error of errors) if (!error.message.startsWith('READONLY')) throw error;
      if (errors.length > 0) break;
    }
    client.close();
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.writers);
  }
}

/** Returns the elements of each shared list as one text, after the copies have applied all writes of `master`. */
export async function listsOf(master: ServerProcess, copies: readonly ServerProcess[]): Promise<string[][]> {
  const clients = await Promise.all([master, ...copies].map((server) => server.connect()));
  const mark = String(await clients[0].must('INCR', 'marks'));
  const read = async (client: RespClient): Promise<string[]> => {
    await eventually('a copy has all writes', async () => (await client.call('GET', 'marks')) === mark);
    const lists = await client.pipeline(LISTS.map((list) => ['LRANGE', list, 0, -1]));
    client.close();
    return lists.map((list) => (list as string[]).join(''));
  };
  return Promise.all(clients.map(read));
}
