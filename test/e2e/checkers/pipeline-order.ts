/**
 * Checks that other clients see the commands of a pipeline in their order, across shards. Writers send `SET data n`,
 * `SET flag n`. Readers send `GET flag`, `GET data`, so the data can never be older than the flag.
 */
import type { Command, RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';

/** Each writer has two keys. Twelve pairs make it likely that some span two shards, in either order. */
const WRITERS = 12;
const READERS = 12;
const PAIRS_PER_PIPELINE = 20;

/** Races `pipelines` pipelines of each writer on keys that begin with `name`. Returns a violation, or null. */
export async function pipelineOrderRace(
  server: ServerProcess,
  name: string,
  pipelines: number,
): Promise<string | null> {
  const clients = await Promise.all(Array.from({ length: WRITERS + READERS }, () => server.connect()));
  const keysOf = (writer: number): string[] => ['data', 'flag'].map((what) => `${name}:${what}:${writer}`);
  const pairs = (pair: (i: number) => Command[]): Command[] =>
    Array.from({ length: PAIRS_PER_PIPELINE }, (_, i) => pair(i)).flat();
  let writing = WRITERS;
  let violation: string | null = null;
  const write = async (client: RespClient, writer: number): Promise<void> => {
    for (let n = 0; n < pipelines * PAIRS_PER_PIPELINE && violation === null; n += PAIRS_PER_PIPELINE) {
      const replies = await client.pipeline(pairs((i) => keysOf(writer).map((key) => ['SET', key, n + i + 1])));
      if (replies.some((reply) => reply !== 'OK')) violation ??= `SET has answered ${JSON.stringify(replies)}`;
    }
    writing--;
  };
  const read = async (client: RespClient, reader: number): Promise<void> => {
    for (let writer = reader; writing > 0; writer++) {
      const [data, flag] = keysOf(writer % WRITERS);
      const seen = (await client.pipeline(pairs(() => [flag, data].map((key) => ['GET', key])))).map(Number);
      for (let i = 0; i < seen.length; i += 2)
        if (!(seen[i] <= seen[i + 1]))
          violation ??= `out of order: ${flag} was ${seen[i]}, then ${data} ${seen[i + 1]}`;
    }
  };
  try {
    await Promise.all(clients.map((client, i) => (i % 2 === 0 ? write : read)(client, i >> 1)));
  } finally {
    for (const client of clients) client.close();
  }
  return violation;
}
