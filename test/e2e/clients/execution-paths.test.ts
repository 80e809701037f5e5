/**
 * Test matrix of every way to send a command against every observer of commands (statistics, SLOWLOG, MONITOR and so
 * on). The rows that Redis 8.8 supports also run against Redis, so the expectations match its behaviour.
 * docs/guide/differences.md lists the exceptions.
 */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { RespClient } from '../../support/resp-client.ts';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { blockedSender, type Sender, type Way, type Words, waysToSend } from './ways-to-send.ts';

/** Exceeds the number of initial calls of a command that are always timed, so that later calls are covered as well. */
const CALLS = 20;
/** Polling options. Attached threads report statistics with a delay, and push messages arrive on another connection. */
const EVENTUALLY = { timeout: 60_000, interval: 25 };
const REDIS = referenceServer('redis-8.8');

/** A command under test, and the keyspace event that it causes for a new key. */
interface Probe {
  readonly name: string;
  readonly event: string;
  args(key: string): string[];
}
const WRITES: Probe[] = [
  { name: 'INCR', event: 'incrby', args: (key) => [key] },
  // MSET cannot run in a pipeline batch, so it covers the fallback path.
  { name: 'MSET', event: 'set', args: (key) => [key, 'value'] },
];
const READ: Probe = { name: 'GET', event: 'keymiss', args: (key) => [key] };
const BLOCKING: Probe = { name: 'BLMOVE', event: 'lpush', args: (key) => [`from-${key}`, key, 'LEFT', 'LEFT', '0'] };

const servers = new ServerGroup();
const closers: (() => Promise<unknown>)[] = [];
let sender: Sender;
let admin: RespClient;
let keyCount = 0;

function useSender(open: () => Promise<Sender>): void {
  beforeAll(async () => {
    sender = await open();
    admin = await RespClient.connect(sender.port, 3);
  });
  afterAll(async () => {
    admin.close();
    await Promise.all([servers.removeAll(), ...closers.splice(0).map((close) => close())]);
  });
}

/** Sends the command for CALLS new keys, and returns the keys. */
async function send({ name, args }: Probe): Promise<string[]> {
  const keys = Array.from({ length: CALLS }, () => `key:${keyCount++}`);
  await sender.send(keys.map((key) => [name, ...args(key)]));
  return keys;
}

/** Changes a setting until the test ends. */
async function configure(name: string, value: string | number): Promise<void> {
  const before = ((await admin.must('CONFIG', 'GET', name)) as Map<string, string>).get(name)!;
  onTestFinished(async () => void (await admin.must('CONFIG', 'SET', name, before)));
  await admin.must('CONFIG', 'SET', name, value);
}

async function listen(...command: Words): Promise<RespClient> {
  const client = await RespClient.connect(sender.port);
  onTestFinished(() => client.close());
  await client.callRaw(command);
  return client;
}

/** Returns the replies that `client` gets before the first one that contains `end`. */
async function repliesBefore(client: RespClient, end: string): Promise<string[]> {
  const replies: string[] = [];
  for (let one = String(await client.nextReply()); !one.includes(end); one = String(await client.nextReply()))
    replies.push(one);
  return replies;
}

const info = async (section: string): Promise<string> => String(await admin.must('INFO', section));
const keyIn = (text: unknown): string | undefined => /key:\d+/.exec(String(text))?.[0];

/** Returns the arguments of the entries for one command, oldest first. */
async function logged(name: string, ...get: Words): Promise<string[][]> {
  const entries = (await admin.must(...get)) as string[][][];
  return entries
    .map((entry) => entry[3])
    .filter((words) => words[0] === name)
    .reverse();
}

function testObservers(probe: Probe): void {
  const lowerName = probe.name.toLowerCase();

  test(`${probe.name} is counted in the command statistics and the latency histogram`, async () => {
    await admin.must('CONFIG', 'RESETSTAT');
    await send(probe);
    const line = new RegExp(`cmdstat_${lowerName}:calls=${CALLS},.*rejected_calls=0,failed_calls=0`);
    await expect.poll(() => info('commandstats'), EVENTUALLY).toMatch(line);
    await expect.poll(() => info('latencystats'), EVENTUALLY).toContain(`latency_percentiles_usec_${lowerName}:`);
    const all = await info('everything');
    const calls = [...all.matchAll(/cmdstat_(?!ping).*:calls=(\d+)/g)].reduce(
      (sum, [, count]) => sum + Number(count),
      0,
    );
    // The servers differ in whether they count CONFIG RESETSTAT, this INFO, and the PING of a master.
    expect(Math.abs(Number(/total_commands_processed:(\d+)/.exec(all)![1]) - calls)).toBeLessThan(CALLS / 2);
  });

  test(`${probe.name} is logged in SLOWLOG once per call`, async () => {
    await configure('slowlog-max-len', 10_000);
    await configure('slowlog-log-slower-than', 0);
    await admin.must('SLOWLOG', 'RESET');
    const keys = await send(probe);
    // A sorted batch executes and logs its commands shard by shard.
    expect((await logged(probe.name, 'SLOWLOG', 'GET', '-1')).map(keyIn).sort()).toEqual(keys.sort());
  });

  test(`${probe.name} has its key reported by HOTKEYS`, async () => {
    await admin.must('HOTKEYS', 'START', 'METRICS', 2, 'CPU', 'NET', 'COUNT', 64);
    // Redis omits a call that takes less than a microsecond, so each key gets several.
    const key = `key:${keyCount++}`;
    await sender.send(Array(CALLS).fill([probe.name, ...probe.args(key)]));
    await admin.must('HOTKEYS', 'STOP');
    const [report] = (await admin.must('HOTKEYS', 'GET')) as Map<string, unknown[]>[];
    expect([...report.get('by-cpu-time-us')!, ...report.get('by-net-bytes')!]).toContain(probe.args(key)[0]);
  });

  test(`${probe.name} is shown by MONITOR once per call`, async () => {
    const monitor = await listen('MONITOR');
    const keys = await send(probe);
    await admin.must('ECHO', 'the end');
    const lines = await repliesBefore(monitor, 'the end');
    expect(lines.filter((line) => line.includes(`] "${probe.name}"`)).map(keyIn)).toEqual(keys);
  });

  test(`${probe.name} emits one keyspace event per call`, async () => {
    await configure('notify-keyspace-events', 'EAm');
    const channel = `__keyevent@0__:${probe.event}`;
    const subscriber = await listen('SUBSCRIBE', channel);
    const keys = await send(probe);
    await admin.must('PUBLISH', channel, 'the end');
    expect((await repliesBefore(subscriber, 'the end')).map(keyIn)).toEqual(keys);
  });
}

function testChangedSetting(name: string, value: number, command: (key: string) => Words, encodings: string[]): void {
  test('a changed setting applies to the next command', async () => {
    await sender.send([command('before'), command('before')]);
    await configure(name, value);
    await sender.send([command('after'), command('after')]);
    expect(await admin.pipeline(['before', 'after'].map((key) => ['OBJECT', 'ENCODING', key]))).toEqual(encodings);
  });
}

function testFailedRead(): void {
  test('a failed read is counted once', async () => {
    await admin.must('RPUSH', 'list', 'element');
    await admin.must('CONFIG', 'RESETSTAT');
    await sender.send(Array(CALLS).fill(['STRLEN', 'list']));
    expect(await info('commandstats')).toMatch(new RegExp(`cmdstat_strlen:calls=${CALLS},.*failed_calls=${CALLS}\\b`));
    expect(await info('errorstats')).toContain(`errorstat_WRONGTYPE:count=${CALLS}\r`);
  });
}

/** Tests HOTKEYS with sampling. Unlike the observers above, sampling keeps reads on their fast paths. */
function testSampledRead(): void {
  test('HOTKEYS with SAMPLE 256 finds the key of a read', async () => {
    await admin.must('HOTKEYS', 'START', 'METRICS', 1, 'NET', 'SAMPLE', 256);
    onTestFinished(async () => void (await admin.must('HOTKEYS', 'STOP')));
    const hotKeys = async (): Promise<unknown> => {
      await sender.send(Array(256).fill(['GET', 'sampled']));
      return ((await admin.must('HOTKEYS', 'GET')) as Map<string, unknown>[])[0].get('by-net-bytes');
    };
    await expect.poll(hotKeys, EVENTUALLY).toContain('sampled');
  });
}

/**
 * Checks that a slow HGET is logged, although HGET calls are normally timed only by sampling. Copying 40 MB exceeds the
 * 1 ms threshold on any machine.
 */
function testLargeRead(way: Way): void {
  test('a normally fast command that is slow on a large value is in SLOWLOG, LATENCY and COMMANDLOG', async () => {
    await admin.must('HSET', 'hash', 'small', 'x', 'large', 'x'.repeat(40_000_000));
    const small: Words[] = Array(CALLS).fill(['HGET', 'hash', 'small']);
    await sender.send(small);
    await configure('slowlog-log-slower-than', 1000);
    await configure('latency-monitor-threshold', 1);
    await admin.pipeline([
      ['SLOWLOG', 'RESET'],
      ['LATENCY', 'RESET'],
    ]);
    await sender.send([...small, ['HGET', 'hash', 'large'], ...small]);
    const large: Words = ['HGET', 'hash', 'large'];
    const words = way.outerCommand?.(large) ?? large;
    await expect.poll(() => logged(words[0], 'SLOWLOG', 'GET', '-1'), EVENTUALLY).toContainEqual(words);
    expect(String(await admin.must('LATENCY', 'LATEST'))).toContain('command');
    // A read in an attached thread occupies no worker, so it is not reported in INFO load, which `skein tune --live`
    // reads.
    if (!way.name.includes('ownThread')) expect(await info('load')).toContain(`slow_calls_${words[0].toLowerCase()}:`);
    // The reply to a command called by a script is never sent to the client, so it is not logged as a large reply.
    expect(await logged(words[0], 'COMMANDLOG', 'GET', '-1', 'large-reply')).toEqual(
      ['EVAL', 'FCALL'].includes(words[0]) ? [] : [words],
    );
  });
}

for (const [server, command] of [
  ['Skein', SKEIN],
  ['Redis', REDIS],
] as const) {
  const ways = waysToSend(servers, closers).filter(({ isInRedis }) => isInRedis || command === SKEIN);

  describe.skipIf(command === null).each(ways)(`${server}: $name`, (way) => {
    useSender(() => way.open(command!));
    for (const probe of WRITES) testObservers(probe);
    testChangedSetting('hash-max-listpack-value', 1, (key) => ['HSET', key, 'field', 'value'], [
      'listpack',
      'hashtable',
    ]);
    if (way.onlyWrites) return;
    testObservers(READ);
    testFailedRead();
    if (command === SKEIN) testLargeRead(way);
    if (command === SKEIN) testSampledRead();
  });

  describe.skipIf(command === null)(`${server}: a blocked client`, () => {
    useSender(() => blockedSender(servers, command!));
    testObservers(BLOCKING);
    testChangedSetting('list-max-listpack-size', 1, (key) => ['BLMOVE', ...BLOCKING.args(key)], [
      'listpack',
      'quicklist',
    ]);
  });
}
