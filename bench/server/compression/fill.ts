/** Writes the values of a data set to a server as fast as it accepts them, and checks what it has stored. */
import { once } from 'node:events';
import net from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { ReplyCounter } from '../../../src/tools/tune/reply-counter.ts';
import { askInfo, withLink } from '../../../src/tools/tune/server-questions.ts';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import type { DataSet } from './data-sets.ts';

/** Requests are sent in small chunks, because the input buffers of a server count towards its `maxmemory`. */
const CHUNK_BYTES = 128 << 10;
const CHUNKS_IN_FLIGHT = 3;
const POLL_MS = 25;
const CHECKED_KEYS = 500;

export const keyOf = (index: number): string => `record:${index}`;
export const valueAt = ({ values }: DataSet, index: number): Buffer => values[index % values.length];

/** Returns a numeric field of an INFO section. */
export async function infoOf(server: ServerProcess, section: string, field: string): Promise<number> {
  return Number((await withLink(server, (link) => askInfo(link, section))).get(field));
}

/**
 * Sends `SET record:N value` for N from `first` on, cycling through the values, while `isWanted(N)` is true. Returns
 * the first N that was not sent. Throws if a reply is an error.
 */
export async function writeKeys(
  { port }: ServerProcess,
  set: DataSet,
  first: number,
  isWanted: (index: number) => boolean,
): Promise<number> {
  const socket = net.connect({ port, host: '127.0.0.1', noDelay: true });
  const replies = new ReplyCounter();
  const chunkEnds: number[] = [];
  let [sent, answered] = [first, first];
  const send = (): void => {
    while (chunkEnds.length < CHUNKS_IN_FLIGHT && isWanted(sent)) {
      const parts: string[] = [];
      for (let bytes = 0; bytes < CHUNK_BYTES && isWanted(sent); sent++) {
        const [key, value] = [keyOf(sent), valueAt(set, sent).toString('latin1')];
        parts.push(`*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${value.length}\r\n${value}\r\n`);
        bytes += value.length;
      }
      socket.write(parts.join(''), 'latin1');
      chunkEnds.push(sent);
    }
    if (chunkEnds.length === 0) socket.end();
  };
  socket.on('data', (bytes: Buffer) => {
    answered += replies.count(bytes, bytes.length);
    if (replies.error !== '') return void socket.destroy(new Error(`SET failed: ${replies.error}`));
    while (chunkEnds[0] <= answered) chunkEnds.shift();
    send();
  });
  send();
  await once(socket, 'close');
  if (answered < sent) throw new Error('the server closed the connection');
  return sent;
}

/** Works like `writeKeys`, until a field of INFO has reached `limit`. */
export function writeUntil(
  server: ServerProcess,
  set: DataSet,
  first: number,
  [section, field]: readonly [section: string, field: string],
  limit: number,
): Promise<number> {
  return withLink(server, async (link) => {
    let isReached = false;
    const poll = async (): Promise<void> => {
      while (Number((await askInfo(link, section)).get(field)) < limit) await sleep(POLL_MS);
      isReached = true;
    };
    return (await Promise.all([writeKeys(server, set, first, () => !isReached), poll()]))[0];
  });
}

/** Reads a sample of the keys from `first` to before `end`. Throws if a value is wrong, or if most keys are missing. */
export async function checkKeys(server: ServerProcess, set: DataSet, first: number, end: number): Promise<void> {
  const indexes = Array.from(
    { length: CHECKED_KEYS },
    (_, i) => first + Math.floor((i * (end - first)) / CHECKED_KEYS),
  );
  const client = await server.connect();
  let found = 0;
  for (const index of indexes) {
    const reply = await client.callRaw(['GET', keyOf(index)]);
    if (reply.toString('latin1', 0, 3) === '$-1') continue;
    if (!reply.subarray(reply.indexOf('\n') + 1, -2).equals(valueAt(set, index)))
      throw new Error(`${keyOf(index)} has a wrong value`);
    found++;
  }
  client.close();
  if (found < CHECKED_KEYS / 2) throw new Error(`only ${found} of ${CHECKED_KEYS} keys exist`);
}
