/** A replica applies a backlog of a scripted master on several workers. */
import { describe, expect, test } from 'vitest';
import { type Plant, planted, WITH_HUNTS } from '../../support/planted-server.ts';
import { decodeReply } from '../../support/reply-reader.ts';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import type { Options } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { startReplica } from '../checkers/order-readers.ts';
import { MANY_WORKERS } from '../checkers/pipeline-order.ts';
import { HISTORY, infoBecomes, infoField, type ScriptedLink, snapshotOf } from './scripted-master.ts';
import { ScriptedReplicas } from './scripted-replicas.ts';

const group = new ScriptedReplicas();
/** A prime, so that the chunks begin at all keys. */
const KEYS = Array.from({ length: 37 }, (_, i) => `key:${i}`);
const ROUNDS_PER_BURST = 500;
const MAX_BURSTS = 200;
/** Commands that end a round, or that a chunk must pass on unchanged. */
const INTERRUPTIONS: Command[][] = [
  [['PING']],
  [['MULTI'], ['INCR', 'a'], ['INCR', 'b'], ['EXEC']],
  [['MSET', 'c', 1, 'd', 2]],
  [['SET', 'long', 'x'.repeat(300_000)]],
  [['SELECT', 1], ...Array<Command>(3000).fill(['INCR', 'other']), ['SELECT', 0]],
];

const inParallel = async (client: RespClient) => Number(await infoField(client, 'master_commands_in_parallel'));

async function start(options: Options = {}, plants: readonly Plant[] = []) {
  const skeinOptions = { ...MANY_WORKERS, workers: 4, appendonly: 'yes', replicaof: group.master.address, ...options };
  const command = plants.length === 0 ? { command: SKEIN } : planted(plants);
  const replica = await group.servers.start({ ...command, skeinOptions });
  const link = await (await group.master.next()).fullSync(snapshotOf({ text: 'x' }));
  return { replica, link, client: await replica.connect() };
}

/** Returns the commands that set all keys, in their order, to each of the next numbers after `last`. */
function burst(last: number): Command[] {
  return Array.from({ length: ROUNDS_PER_BURST }, (_, i) =>
    KEYS.map((key): Command => ['SET', key, last + i + 1]),
  ).flat();
}

/** Returns true if the values of the keys are those after a prefix of the bursts. */
async function seesPrefix(reader: RespClient): Promise<boolean> {
  const values = ((await reader.must('MGET', ...KEYS)) as (string | null)[]).map(Number);
  return values.every((value, i) => i === 0 || value <= values[i - 1]) && values[0] - values.at(-1)! <= 1;
}

/** Sends bursts while `readers` check that they see a prefix. */
async function race(link: ScriptedLink, readers: readonly RespClient[], bursts: number): Promise<void> {
  let isSending = true;
  const read = async (reader: RespClient): Promise<void> => {
    while (isSending) expect(await seesPrefix(reader)).toBe(true);
  };
  const send = async (): Promise<void> => {
    for (let n = 0; n < bursts; n++)
      await link.apply(...burst(n * ROUNDS_PER_BURST), ...INTERRUPTIONS[n % INTERRUPTIONS.length]);
    isSending = false;
  };
  await Promise.all([...readers.map(read), send()]);
}

/** Sends bursts with a failing write in the middle, until that write fails among several workers. */
async function failInParallel(link: ScriptedLink, client: RespClient): Promise<{ link: ScriptedLink; offset: number }> {
  for (let n = 0; n < MAX_BURSTS; n++) {
    await link.apply(...burst(0));
    link.socket.cork();
    link.send(burst(0).slice(0, 1000));
    const { offset } = link;
    link.send([['INCR', 'text'], ...burst(0)]);
    link.socket.uncork();
    await infoBecomes(client, 'slave_priority', 0);
    if (/in parallel/.test((await infoField(client, 'master_apply_error'))!)) return { link, offset };
    link.socket.destroy();
    link = await group.master.next();
    link.resume();
  }
  throw new Error('the write has always failed in a serial batch');
}

test('clients and a sub-replica see a prefix, and the stream and the AOF get every command once', async () => {
  const { replica, link, client } = await start();
  const chained = await startReplica(group.servers, replica);
  const readers = [await replica.connect(), await replica.connect(), await chained.connect()];
  const bursts = 2 * INTERRUPTIONS.length;
  await race(link, readers, bursts);
  expect(await inParallel(client)).toBeGreaterThan(0);
  const expected = [KEYS.map(() => String(bursts * ROUNDS_PER_BURST)), '2', 'OK', '6000'];
  const reads: Command[] = [
    ['MGET', ...KEYS],
    ['GET', 'a'],
    ['SELECT', 1],
    ['GET', 'other'],
  ];
  for (const reader of readers) {
    await infoBecomes(reader, 'slave_repl_offset', link.offset);
    expect(await reader.pipeline(reads)).toEqual(expected);
  }
  await replica.kill();
  const restarted = group.servers.add(await replica.restart());
  expect(await (await restarted.connect()).pipeline(reads)).toEqual(expected);
});

test('deletions of single keys are applied in parallel too', async () => {
  const { link, client } = await start();
  const commands = burst(0).flatMap((command, i): Command[] =>
    i % 100 === 0 ? [command, ['DEL', 'text']] : [command],
  );
  await waitUntil('several workers have applied commands', async () => {
    await link.apply(...commands, ...KEYS.map((key): Command => ['UNLINK', key]), ...burst(0).slice(0, 3));
    expect(await client.must('DBSIZE')).toBe(3);
    return (await inParallel(client)) > commands.length;
  });
});

test('a chunk that writes to a large string, and so cannot be sorted, is applied serially', async () => {
  const { link, client } = await start();
  await link.apply(['SET', 'long', 'x'.repeat(300_000)]);
  const commands = [...Array<Command>(5000).fill(['INCR', 'count']), ['APPEND', 'long', 'x'] as Command];
  let sent = 0;
  await waitUntil('several workers have applied commands', async () => {
    await link.apply(...commands, ...commands);
    sent += 2;
    expect([await client.must('GET', 'count'), await client.must('STRLEN', 'long')]).toEqual([
      String(5000 * sent),
      300_000 + sent,
    ]);
    return (await inParallel(client)) > 4 * commands.length;
  });
});

test('a subscriber gets the keyspace events in the order of the stream', async () => {
  const { replica, link, client } = await start({ 'notify-keyspace-events': 'E$' });
  const subscriber = await replica.connect();
  await subscriber.must('SUBSCRIBE', '__keyevent@0__:set');
  const commands = [...burst(0), ...burst(0)];
  do {
    await link.apply(...commands);
    const keys: unknown[] = [];
    while (keys.length < commands.length) keys.push((decodeReply(await subscriber.nextReply()) as string[])[2]);
    expect(keys.findIndex((key, i) => key !== commands[i][1])).toBe(-1);
  } while ((await inParallel(client)) === 0);
});

test('after a write has failed among several workers, the offset ends before it, and only a full sync follows', async () => {
  const started = await start();
  const { client } = started;
  const { link, offset } = await failInParallel(started.link, client);
  await link.isAcked(offset);
  expect([link.acked, Number(await infoField(client, 'slave_repl_offset'))]).toEqual([offset, offset]);
  expect(await infoField(client, 'master_apply_error')).toMatch(/'incr' .* not an integer/);
  link.socket.destroy();
  const next = await group.master.next();
  expect(next.request[0]).not.toBe(HISTORY);
  await next.fullSync(snapshotOf({ text: '1' }));
  await waitUntil('the error is cleared', async () => (await infoField(client, 'master_apply_error')) === undefined);
});

test.each<Options>([{ 'replica-read-only': 'no' }, { 'replica-ignore-apply-errors': 'yes' }, { workers: 1 }])(
  'with %o, one worker applies the stream',
  async (options) => {
    const { link, client } = await start(options);
    await link.apply(...burst(0), ...burst(0));
    expect(await inParallel(client)).toBe(0);
  },
);

if (WITH_HUNTS)
  describe('a planted fault is detected:', () => {
    const file = 'src/features/replication/replica/parallel-apply.ts';
    /** Keeps the input consumed at command boundaries, so that the fault shows in the data. */
    const GREATEST_OFFSET: Plant = {
      file: 'src/features/replication/replica/chunk-queue.ts',
      text: 'this.words[WORD.appliedBytes] = end;',
      replacement: 'this.words[WORD.appliedBytes] = Math.max(end, this.appliedBytes);',
    };

    test('tickets out of turn', async () => {
      const plant = { file, text: 'if (!queue.awaitTurn()) return;', replacement: '' };
      const { link, client } = await start({}, [plant, GREATEST_OFFSET]);
      let bursts = 0;
      await waitUntil('a client sees no prefix', async () => {
        link.send(burst(bursts++ * ROUNDS_PER_BURST));
        for (let reads = 0; reads < 50; reads++) if (!(await seesPrefix(client))) return true;
        return false;
      });
    });

    test('a replication id that outlasts a failed write', async () => {
      const plant = { file, text: 'replication.resetReplicationIds(newHistoryId(host.random));', replacement: ';' };
      const { link, client } = await start({}, [plant]);
      (await failInParallel(link, client)).link.socket.destroy();
      expect((await group.master.next()).request[0]).toBe(HISTORY);
    });
  });
