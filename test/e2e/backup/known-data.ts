/** A data set and a load whose states are easy to recognize in a copy. */
import { expect } from 'vitest';
import { ConnectionLost, type RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import type { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';

const KEYS = 20_000;
/** These keys are in four different shards. */
const COUNTERS = ['a', 'b', 'c', 'd'];
const LIBRARY = "#!lua name=kept\nredis.register_function('seven', function() return 7 end)";

export async function filledServer(servers: ServerGroup): Promise<ServerProcess> {
  const options = {
    appendonly: 'yes',
    'repl-diskless-sync-delay': 0,
    'repl-backlog-size': '64mb',
    workers: 2,
    shards: 4,
  };
  const server = await servers.start({ command: SKEIN, options });
  const client = await server.connect();
  await client.must('FUNCTION', 'LOAD', LIBRARY);
  await client.must('HSETEX', 'hash', 'PXAT', 4e12, 'FIELDS', 1, 'field', 'value');
  await client.must('SELECT', 1);
  await client.must('EVAL', `for i = 1, ${KEYS} do redis.call('SET', i, i, 'PXAT', '4000000000000') end`, 0);
  return server;
}

/** Sends numbered transactions across all shards until the server exits. */
export class Writer {
  acknowledged = 0;

  constructor(client: RespClient) {
    this.write(client).catch((error) => {
      if (!(error instanceof ConnectionLost)) throw error;
    });
  }

  private async write(client: RespClient): Promise<void> {
    for (let n = 1; ; n++) {
      await client.pipeline([['MULTI'], ...COUNTERS.map((key) => ['INCR', key]), ['SET', 'last', n], ['EXEC']]);
      this.acknowledged = n;
      if (n % 5 === 0) await pauseFor(1);
    }
  }

  /** Waits for some more transactions. Returns the number of the last. */
  async progress(): Promise<number> {
    const before = this.acknowledged;
    await waitUntil('more writes', () => this.acknowledged > before + 20);
    return this.acknowledged;
  }
}

/** Checks that the server has the initial data and the complete transactions 1 to n. Returns n. */
export async function transactionsIn(server: ServerProcess): Promise<number> {
  const client = await server.connect();
  const [last, ...counts] = (await client.must('MGET', 'last', ...COUNTERS)) as string[];
  expect(counts).toEqual(COUNTERS.map(() => last));
  expect(await client.must('HPEXPIRETIME', 'hash', 'FIELDS', 1, 'field')).toEqual([4e12]);
  const replies = await client.pipeline([
    ['SELECT', 1],
    ['DBSIZE'],
    ['PEXPIRETIME', KEYS],
    ['FUNCTION', 'LIST', 'WITHCODE'],
  ]);
  expect(replies).toEqual(['OK', KEYS, 4e12, [expect.arrayContaining([LIBRARY])]]);
  client.close();
  return Number(last);
}
