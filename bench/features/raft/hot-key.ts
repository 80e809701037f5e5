/** Measures contention on a hot key, which many clients increment by read-modify-write. */
import type { Command, RespClient } from '../../../test/support/resp-client.ts';
import { tableHead, tableLine } from '../../support/run-options.ts';
import { alternate, type Stats } from '../../support/taking-turns.ts';
import { measure } from './measured-group.ts';
import type { RunPlan } from './quorum-loads.ts';
import type { SkeinGroup } from './skein-group.ts';

const CLIENTS = 100;
const KEY = 'hot';
const SCRIPT = "return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]) + 1)";

/** One attempt to increment the key. Resolves to false if the transaction was aborted. */
type Attempt = (client: RespClient) => Promise<boolean>;

function optimistic(begin: Command): Attempt {
  return async (client) => {
    const [, value] = await client.pipeline([begin, ['GET', KEY]]);
    const [, , reply] = await client.pipeline([['MULTI'], ['SET', KEY, Number(value) + 1], ['EXEC']]);
    if (reply !== null && !Array.isArray(reply)) throw new Error(`EXEC replied with ${JSON.stringify(reply)}`);
    return reply !== null;
  };
}

/** Snapshot transactions run last, because after the first one the server keeps versions for all writes. */
const METHODS: Readonly<Record<string, Attempt>> = {
  script: async (client) => (await client.must('EVAL', SCRIPT, 1, KEY)) === 'OK',
  WATCH: optimistic(['WATCH', KEY]),
  'snapshot transaction': optimistic(['CLIENT', 'SNAPSHOT', 'ON']),
};

async function contend(skein: SkeinGroup, attempt: Attempt, seconds: number): Promise<Stats> {
  const leader = await skein.group.leader();
  const [observer, ...clients] = await Promise.all(Array.from({ length: CLIENTS + 1 }, () => leader.connect()));
  await observer.must('SET', KEY, 0);
  let commits = 0;
  let aborts = 0;
  const operations = clients.map((client) => async () => ((await attempt(client)) ? commits++ : aborts++));
  const { rate, servers } = await measure(skein, operations, seconds);
  const sum = Number(await observer.must('GET', KEY));
  if (sum !== commits) throw new Error(`the key is ${sum} after ${commits} commits`);
  for (const client of [observer, ...clients]) client.close();
  const share = commits / (commits + aborts);
  return { rate: rate * share, aborted: 100 * (1 - share), servers: servers / share };
}

export async function hotKeyTable(skein: SkeinGroup, { rounds, seconds }: RunPlan): Promise<string[]> {
  const lines = [
    tableHead([`one key, ${CLIENTS} clients`, 'commits per second', 'aborted', 'server CPU µs per commit']),
  ];
  for (const [name, attempt] of Object.entries(METHODS)) {
    await contend(skein, attempt, seconds);
    const [[, { rate, aborted, servers }]] = await alternate([skein], rounds, () => contend(skein, attempt, seconds));
    lines.push(tableLine([name, rate.toFixed(0), `${aborted.toFixed(1)} %`, servers.toFixed(0)]));
  }
  return lines;
}
