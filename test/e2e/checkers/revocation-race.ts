/** Revokes a user's permissions, or kills its clients, while they are in the middle of their pipelines. */
import type { Command, RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';

const KEYS = ['r:1', 'r:2', 'r:3', 'r:4'];
const DEPTH = 40;
const ADD = "return redis.call('incr', KEYS[1])";

/** Returns increments as plain commands, in transactions and in scripts. */
function burst(): Command[] {
  return Array.from({ length: DEPTH }, (_, i): Command[] => {
    const key = KEYS[i % KEYS.length];
    if (i % 10 === 7) return [['MULTI'], ['INCR', key], ['INCR', KEYS[(i + 1) % KEYS.length]], ['EXEC']];
    if (i % 10 === 8) return [['EVAL', ADD, 1, key]];
    return [['INCR', key]];
  }).flat();
}

/**
 * Returns how many increments ran before the reply to ACL SETUSER, and how many after it, which must be 0. `clients` is
 * the number of writers.
 */
export async function revocationRace(
  server: ServerProcess,
  clients: number,
): Promise<{ before: number; after: number }> {
  const admin = await server.connect();
  await admin.must('DEL', ...KEYS);
  await admin.must('ACL', 'SETUSER', 'writer', 'on', 'nopass', '~*', '+@all');
  const writers = await Promise.all(Array.from({ length: clients }, () => server.connect()));
  for (const writer of writers) await writer.must('AUTH', 'writer', 'x');
  let isOver = false;
  const writing = writers.map((writer) => writeUntil(writer, () => isOver));
  // This waits until some pipelines are in flight.
  for (let sum = 0; sum < clients * DEPTH;) sum = await total(admin);
  await admin.must('ACL', 'SETUSER', 'writer', '-incr', '-eval');
  const before = await total(admin);
  // Commands that are sent from now on are rejected too.
  await Promise.all(writers.map((writer) => writer.call('INCR', KEYS[0])));
  isOver = true;
  await Promise.all(writing);
  const after = (await total(admin)) - before;
  for (const client of [admin, ...writers]) client.close();
  return { before, after };
}

/** Like `revocationRace`, for CLIENT KILL. */
export async function killRace(server: ServerProcess, clients: number): Promise<{ before: number; after: number }> {
  const admin = await server.connect();
  await admin.must('DEL', ...KEYS);
  const writers = await Promise.all(Array.from({ length: clients }, () => server.connect()));
  // CLIENT KILL cannot see a connection that the server has not accepted yet, and its writer would never end.
  for (const writer of writers) await writer.must('PING');
  const commands = Array.from({ length: 25 }, burst).flat();
  const writing = writers.map(async (writer) => {
    for (;;) await writer.pipelineRaw(commands);
  });
  const closed = Promise.allSettled(writing);
  for (let sum = 0; sum < clients * DEPTH;) sum = await total(admin);
  // The pipeline leaves the other workers no time to close their clients between the two commands.
  const [, values] = await admin.pipeline([
    ['CLIENT', 'KILL', 'TYPE', 'normal'],
    ['MGET', ...KEYS],
  ]);
  const before = sumOf(values as Counters);
  await closed;
  const after = (await total(admin)) - before;
  admin.close();
  return { before, after };
}

async function writeUntil(writer: RespClient, isOver: () => boolean): Promise<void> {
  while (!isOver()) await writer.pipelineRaw(burst());
}

async function total(client: RespClient): Promise<number> {
  return sumOf((await client.must('MGET', ...KEYS)) as Counters);
}

type Counters = (string | null)[];

function sumOf(values: Counters): number {
  return values.reduce((sum, value) => sum + Number(value ?? 0), 0);
}
