/**
 * Clients send commands while their connections move between workers. Each client increments its own key, so a lost,
 * duplicated or reordered command shows in the replies or in the final count. Losing the selected database shows in the
 * same way.
 */
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { decodeReply } from '../../support/reply-reader.ts';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, within } from '../../support/wait-until.ts';

const DATABASE = 3;

interface CountingClient {
  /** Sends `times` INCR without waiting for earlier ones, and returns their replies. */
  count(times: number): Promise<unknown[]>;
  close(): void;
}

const repeat = <T>(times: number, make: () => T): T[] => Array.from({ length: times }, make);

async function rawClient(server: ServerProcess, count: (client: RespClient, times: number) => Promise<unknown[]>) {
  const client = await server.connect();
  await client.must('SELECT', DATABASE);
  return { count: (times: number) => count(client, times), close: () => client.close() };
}

/**
 * Creates a client that sends the commands `before` and `after` around each INCR, with one socket write per command.
 * The reply to the last command contains the count.
 */
function stepwise(server: ServerProcess, key: string, before: Command[], after: Command[]): Promise<CountingClient> {
  let previous: Promise<unknown> = Promise.resolve();
  const once = async (client: RespClient): Promise<unknown> => {
    let last: unknown;
    for (const command of [...before, ['INCR', key], ...after]) last = await client.must(...command);
    return [last].flat()[0];
  };
  return rawClient(server, (client, times) =>
    Promise.all(repeat(times, () => (previous = previous.then(() => once(client))))),
  );
}

/** The libraries must not reconnect, because that would hide a lost connection. */
const CLIENTS: Record<string, (server: ServerProcess, key: string) => Promise<CountingClient>> = {
  async ioredis({ port }, key) {
    const client = new Redis({ port, db: DATABASE, retryStrategy: null, lazyConnect: true }).on('error', () => {});
    await client.connect();
    return { count: (times) => Promise.all(repeat(times, () => client.incr(key))), close: () => client.disconnect() };
  },
  async 'node-redis'({ port }, key) {
    const socket = { port, host: '127.0.0.1', reconnectStrategy: false, connectTimeout: TIMEOUT_MS } as const;
    const client = await createClient({ socket, database: DATABASE, RESP: 3 })
      .on('error', () => {})
      .connect();
    return {
      count: (times) => Promise.all(repeat(times, () => client.incr(key))),
      close: () => void (client.isOpen && client.destroy()),
    };
  },
  'split frames': (server, key) =>
    rawClient(server, async (client, times) => {
      const bytes = Buffer.concat([...repeat(times, () => frame(['INCR', key])), frame(['ECHO', times])]);
      client.send(bytes.subarray(0, -times));
      client.send(bytes.subarray(-times));
      const replies = (await Promise.all(repeat(times + 1, () => client.nextReply()))).map(decodeReply);
      return replies.at(-1) === String(times) ? replies.slice(0, -1) : replies;
    }),
  transactions: (server, key) => stepwise(server, key, [['WATCH', key], ['MULTI']], [['EXEC']]),
  blocking: (server, key) => stepwise(server, key, [['BLPOP', 'nothing', 0.001]], []),
};

/**
 * Clients that use no Redis library. Servers with injected faults are tested only with these, because the libraries
 * throw an uncaught exception on an unexpected extra reply.
 */
export const RAW_CLIENTS = ['split frames', 'transactions', 'blocking'];

async function movesOf(client: RespClient): Promise<number> {
  const reply = String(await client.must('INFO', 'stats'));
  const moves = /connection_moves:(\d+)/.exec(reply);
  // This connection is also moved between workers, so it can receive a wrong reply.
  if (moves === null) throw new Error(`INFO got ${reply}`);
  return Number(moves[1]);
}

/**
 * Runs until the server has moved connections `moves` times. Throws at the first wrong reply, or if a reply takes
 * longer than `timeoutMs`.
 */
export async function moveRace(
  server: ServerProcess,
  moves: number,
  timeoutMs = TIMEOUT_MS,
  kinds = Object.keys(CLIENTS),
): Promise<void> {
  const named = kinds.flatMap((kind) =>
    [0, 1, 2].map(async (i) => ({ key: `${kind}:${i}`, sent: 0, client: await CLIENTS[kind](server, `${kind}:${i}`) })),
  );
  const clients = await Promise.all(named);
  const admin = await server.connect();
  let isOver = false;
  const shuffle = async (): Promise<void> => {
    while (!isOver && (await within('INFO', movesOf(admin), timeoutMs)) < moves)
      await within('the shuffle', admin.must('DEBUG', 'SHUFFLE-CLIENTS'), timeoutMs);
    isOver = true;
  };
  const counting = clients.flatMap((counter) => {
    const { key, client } = counter;
    // Runs three loops per client, so that commands arrive while earlier replies are still in flight.
    return repeat(3, async () => {
      for (let round = 0; !isOver; round++) {
        const expected = repeat(1 + (round % 7), () => ++counter.sent);
        const replies = await within(key, client.count(expected.length), timeoutMs);
        if (String(replies) !== String(expected)) throw new Error(`${key} got ${replies}, not ${expected}`);
      }
    });
  });
  try {
    await Promise.all([shuffle(), ...counting]);
    await admin.must('SELECT', DATABASE);
    for (const { key, sent } of clients) {
      const stored = Number(await admin.must('GET', key));
      if (stored !== sent) throw new Error(`${key} got to ${stored}, not ${sent}`);
    }
  } finally {
    isOver = true;
    for (const { client } of clients) client.close();
    admin.close();
  }
}
