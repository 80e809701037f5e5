/**
 * A queue whose consumers disconnect or abort at random, in and between client pauses. After each round, every job must
 * be in the queue or have reached exactly one consumer. A failure prints its DEPARTURE_SEED.
 */
import { once } from 'node:events';
import net from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { seedOf } from '../../support/property-seed.ts';
import { type Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { seeded } from '../../unit/native-free-shm/entry-fixture.ts';

const DEPARTURES = Number(process.env['DEPARTURES'] ?? 60);
const SEED = seedOf('DEPARTURE_SEED');
const WORKERS = 4;
const MAX_CONSUMERS = 5;
/** The event loop turns after which a worker can have read a command and the disconnect that follows it. */
const TURNS = 4;
const BLOCKING_POPS: Command[] = [
  ['BRPOP', 'jobs', 0],
  ['BLPOP', 'other', 'jobs', 0],
  ['BLMPOP', 0, 1, 'jobs', 'LEFT'],
];
const POPS: Command[] = [...BLOCKING_POPS, ['RPOP', 'jobs'], ['EVAL', "return redis.call('lpop', KEYS[1])", 1, 'jobs']];

interface Consumer {
  /** The reply, or null if the consumer left without one. */
  readonly reply: Promise<unknown>;
  leave(): unknown;
}

type LibraryPop = (signal: AbortSignal) => Promise<unknown>;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

async function socketConsumer(port: number, pop: Command, ending: number): Promise<Consumer> {
  const socket = net.connect(port, '127.0.0.1');
  await once(socket, 'connect');
  const client = await RespClient.speak(socket);
  await client.must('PING');
  const reply = client.call(...pop).catch(() => null);
  const endings = [
    () => socket.destroy(),
    () => socket.resetAndDestroy(),
    () => new Promise<void>((resolve) => socket.end(resolve)),
  ];
  return { reply: reply.finally(() => client.close()), leave: endings[ending] };
}

function libraryConsumer(pop: LibraryPop): Consumer {
  const controller = new AbortController();
  const reply = pop(controller.signal).catch((error) => {
    if (error !== controller.signal.reason) throw error;
    return null;
  });
  return { reply, leave: () => controller.abort() };
}

async function runQueue(port: number, libraryPop: LibraryPop | null): Promise<void> {
  const random = seeded(SEED);
  const below = (count: number): number => (random() >>> 8) % count;
  // With `connection-routing even`, each worker gets one of these connections.
  const probes: RespClient[] = [];
  for (let i = 0; i < WORKERS; i++) probes.push(await RespClient.connect(port));
  const passTurns = async (turns: number): Promise<void> => {
    for (let turn = 0; turn < turns; turn++) await Promise.all(probes.map((probe) => probe.must('PING')));
  };
  for (let round = 0, departures = 0; departures < DEPARTURES; round++) {
    const admin = probes[below(WORKERS)];
    const jobs = Array.from({ length: MAX_CONSUMERS }, (_, i) => `job-${round}-${i}`);
    const [isFull, isPaused] = [below(2) === 0, below(2) === 0];
    if (isFull) await admin.must('RPUSH', 'jobs', ...jobs);
    if (isPaused) await admin.must('CLIENT', 'PAUSE', 600_000, 'WRITE');
    const replies: Promise<unknown>[] = [];
    for (let left = 1 + below(MAX_CONSUMERS); left > 0; left--) {
      const usesLibrary = libraryPop !== null && below(2) === 0;
      const pop = POPS[below(isPaused ? POPS.length : BLOCKING_POPS.length)];
      const consumer = usesLibrary ? libraryConsumer(libraryPop) : await socketConsumer(port, pop, below(3));
      replies.push(consumer.reply);
      // A socket whose command does not wait must stay, because the server pops before it can see the disconnect.
      if (below(4) === 0 || (isFull && !isPaused && !usesLibrary)) continue;
      if (below(2) === 0) await passTurns(below(3));
      await consumer.leave();
      departures++;
    }
    await passTurns(TURNS);
    if (isPaused) await admin.must('CLIENT', 'UNPAUSE');
    if (!isFull) await admin.must('RPUSH', 'jobs', ...jobs);
    const received = await Promise.all(replies);
    await passTurns(TURNS);
    const found = JSON.stringify([received, await admin.must('LPOP', 'jobs', MAX_CONSUMERS)]).match(/job-[\d-]+/g);
    expect(found?.sort(), `DEPARTURE_SEED=${SEED}, ${JSON.stringify({ isFull, isPaused })}`).toEqual(jobs);
  }
  for (const probe of probes) probe.close();
}

test.each(['node', 'auto'])('no job goes to a client that has disconnected, with io-backend %s', async (backend) => {
  const options = { workers: WORKERS, 'connection-routing': 'even', 'io-backend': backend };
  await runQueue((await servers.start({ command: SKEIN, options })).port, null);
});

test.each([false, true])('no job goes to an aborted call or a closed socket, with ownThread %s', async (ownThread) => {
  await using server = await createServer({ ownThread });
  await runQueue(server.port, (signal) => server.db.async.withSignal(signal).blpop('jobs', 0));
});
