/** Checks that `skein migrate` copies and compares the compaction rules of time series, which Redis's payloads omit. */
import { once } from 'node:events';
import net from 'node:net';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { seriesStoreOf } from '../../../src/features/time-series/series-store.ts';
import { isSeries, PayloadInspector } from '../../../src/tools/migrate/payload-inspector.ts';
import { decodeReply, replyEnd } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { relayTo, skein } from './moved-data.ts';

const servers = new ServerGroup();
const inspector = new PayloadInspector();
let [source, target]: ServerProcess[] = [];
let [atSource, atTarget]: RespClient[] = [];
const run = (client: RespClient, ...lines: string[]) => client.pipeline(lines.map((line) => line.split(' ')));

beforeAll(async () => {
  for (const _ of 'st') [source, target] = [target, await servers.start({ command: SKEIN, options: { workers: 1 } })];
  [atSource, atTarget] = [await source.connect(), await target.connect()];
});
beforeEach(async () => {
  for (const client of [atSource, atTarget]) await run(client, 'CLIENT UNPAUSE', 'FLUSHALL');
});
afterAll(() => servers.removeAll());

const withoutLinks = (payload: string): string =>
  isSeries(payload) ? inspector.changed(payload, (ks, root) => seriesStoreOf(ks).links.clear(root)) : payload;

/** Returns the port of a proxy that makes a server act as Redis does: DUMP and RESTORE drop the links of a series. */
async function asRedis(server: ServerProcess, beforePause: string[] = []): Promise<number> {
  const relay = net.createServer(async (client) => {
    const upstream = await server.connect();
    let input = Buffer.alloc(0);
    for await (const bytes of client.on('error', () => {})) {
      input = Buffer.concat([input, bytes]);
      for (let end = replyEnd(input, 0); end > 0; end = replyEnd(input, 0)) {
        const words = decodeReply(input.subarray(0, end)) as string[];
        input = input.subarray(end);
        if (words[0] === 'RESTORE') words[3] = withoutLinks(words[3]);
        if (words[1] === 'PAUSE' && words[2] === '10000') await run(upstream, ...beforePause.splice(0));
        const reply = await upstream.callRaw(words.map((word) => Buffer.from(word, 'latin1')));
        const text = decodeReply(reply);
        if (typeof text !== 'string' || !/^(DUMP|INFO)$/.test(words[0])) client.write(reply);
        else {
          const shown = words[0] === 'DUMP' ? withoutLinks(text) : text.replace('skein_version', 'other_version');
          client.write(`$${shown.length}\r\n${shown}\r\n`, 'latin1');
        }
      }
    }
  });
  onTestFinished(() => void relay.close());
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  return (relay.address() as net.AddressInfo).port;
}

async function handOver(from: number, to: number, ...args: string[]) {
  const ends = ['--from', `redis://127.0.0.1:${from}`, '--to', `redis://127.0.0.1:${to}`];
  const { code, text } = await skein('migrate', ...ends, '--method', 'scan', '--hand-over', '--replace', ...args);
  return { code, text: text.replace(/\n +/g, ' ') };
}

const rule = (name: string): string[] => [`TS.CREATE ${name}`, `TS.CREATERULE raw ${name} AGGREGATION ${name} 100 5`];
const SAMPLES = 'TS.MADD raw 10 1 raw 50 2 raw 110 4 raw 150 8 raw 190 3';

/** Closes the open buckets on both servers, and expects equal destinations. */
async function expectEqualRules(...names: string[]): Promise<void> {
  const lines = ['CLIENT UNPAUSE', 'TS.MADD raw 200 5 raw 300 6', ...names.map((name) => `TS.RANGE ${name} - +`)];
  expect(await run(atTarget, ...lines)).toEqual(await run(atSource, ...lines));
}

test('the rules of Redis move with their open buckets, also if they change after the first copy', async () => {
  const names = ['sum', 'avg', 'twa', 'range', 'std.p', 'max'];
  await run(atSource, 'TS.CREATE raw', ...names.flatMap(rule), SAMPLES);
  const port = await asRedis(source, ['TS.DELETERULE raw max', ...rule('min')]);
  const { code, text } = await handOver(port, target.port);
  expect([code, text]).toEqual([0, expect.stringContaining('Compared 6 compaction rules')]);
  await expectEqualRules(...names, 'min');
});

test('a rule that a Skein source gets after the first copy moves too', async () => {
  await run(atSource, 'TS.CREATE raw', 'TS.CREATE sum', SAMPLES);
  const port = await relayTo(source, 'PAUSE\r\n$5\r\n10000', async () => {
    if (String(await atSource.must('TS.INFO', 'raw')).includes('SUM')) return;
    await run(atSource, rule('sum')[1]);
  });
  expect((await handOver(port, target.port)).code).toBe(0);
  await expectEqualRules('sum');
  expect(await atTarget.must('TS.GET', 'sum')).toEqual([105, '5']);
});

test('an open bucket that has not seen all its samples keeps its sum, and its average is an obstacle', async () => {
  await run(atSource, 'TS.CREATE raw', 'TS.ADD raw 105 100', ...['sum', 'avg'].flatMap(rule), 'TS.ADD raw 110 1');
  const port = await asRedis(source);
  expect(await handOver(port, target.port)).toEqual({
    code: 1,
    text: expect.stringMatching(/open bucket .* for 1 key: "avg" in database 0/),
  });
  expect(await handOver(port, target.port, '--accept-losses')).toEqual({
    code: 0,
    text: expect.stringMatching(/With another result for the open bucket .* "avg"/),
  });
  await expectEqualRules('sum');
});

test('a Redis target gets the rules with TS.CREATERULE', async () => {
  await run(atSource, 'TS.CREATE raw', SAMPLES, ...['sum', 'avg'].flatMap(rule));
  const { code, text } = await handOver(source.port, await asRedis(target));
  expect([code, text]).toEqual([0, expect.stringContaining('Compared 2 compaction rules')]);
  await expectEqualRules('sum', 'avg');
});
