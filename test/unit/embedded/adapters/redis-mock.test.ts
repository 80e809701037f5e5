/**
 * Runs the same scenarios against Skein's drop-in replacement and against ioredis-mock. The second list of scenarios
 * corresponds to the table of differences in the guide.
 */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { setImmediate as oneIteration } from 'node:timers/promises';
import { afterEach, describe, expect, test, vi } from 'vitest';
import SkeinMock, { Cluster, ReplyError } from '../../../../src/embedded/exports/ioredis-mock.ts';

type Mock = typeof SkeinMock;
type Scenario = (create: (options?: object) => SkeinMock, Redis: Mock) => Promise<unknown>;

const IoredisMock: Mock = createRequire(import.meta.url)('ioredis-mock');

async function outcomeOf(Redis: Mock, scenario: Scenario): Promise<unknown> {
  const clients: SkeinMock[] = [];
  const create = (options = {}): SkeinMock => clients[clients.push(new Redis(options)) - 1];
  await create().flushall();
  try {
    return await scenario(create, Redis);
  } catch (error) {
    return `throws ${(error as Error).message}`;
  } finally {
    vi.restoreAllMocks();
    vi.useRealTimers();
    for (const client of clients) client.disconnect();
  }
}

afterEach(() => void vi.useRealTimers());

/** Returns the outcome of `work` if it settles within one event loop iteration, and 'too late' otherwise. */
function afterOneIteration(work: Promise<unknown>): Promise<unknown> {
  return Promise.race([work, oneIteration('too late')]);
}

/** The ways in which applications' tests mock `Date`. */
const DATE_MOCKS: Record<string, () => unknown> = {
  'Date without now': () => Object.assign(vi.spyOn(globalThis, 'Date'), { now: undefined }),
  'Date.now that throws': () =>
    vi.spyOn(Date, 'now').mockImplementation(() => {
      throw new Error('Use the clock that is passed in');
    }),
  'Date.now without a result': () => vi.spyOn(Date, 'now').mockReturnValue(undefined as never),
};

const NOT_WRITEABLE = "Stream isn't writeable and enableOfflineQueue options is false";

const SAME: Record<string, [Scenario, unknown]> = {
  'the option data': [
    (create) => {
      const ranks = new Map([['a', { score: 2, value: 'a' }]]);
      const data = { text: 'a', hash: { f: '1' }, list: ['x', 'y'], set: new Set(['m']), ranks };
      const redis = create({ data, keyPrefix: 'p:' });
      const others = [redis.lrange('list', 0, -1), redis.smembers('set'), redis.zscore('ranks', 'a')];
      return Promise.all([create().get('p:text'), redis.hgetall('hash'), ...others]);
    },
    ['a', { f: '1' }, ['x', 'y'], ['m'], '2'],
  ],
  'data is shared by host, port and database': [
    async (create, Redis) => {
      create({ host: 'cache', port: 7000, data: { k: 'v' } });
      const clients = [new Redis('redis://cache:7000'), new Redis(7000, 'cache'), create()];
      clients.push(create({ host: 'cache', port: 7000, db: 1 }));
      return Promise.all(clients.map((client) => client.get('k')));
    },
    ['v', 'v', null, null],
  ],
  'pipelines and transactions': [
    async (create) => [await create().pipeline().set('k', 1).incr('k').exec(), await create().multi().get('k').exec()],
    [
      [
        [null, 'OK'],
        [null, 2],
      ],
      [[null, '2']],
    ],
  ],
  defineCommand: [
    (create) => {
      const redis = create({ data: { k: '4' } }) as SkeinMock & { times(key: string, by: number): Promise<number> };
      redis.defineCommand('times', { numberOfKeys: 1, lua: "return redis.call('GET', KEYS[1]) * ARGV[1]" });
      return redis.times('k', 3);
    },
    12,
  ],
  'pub/sub': [
    async (create) => {
      const publisher = create();
      const subscriber = publisher.duplicate();
      await subscriber.psubscribe('new*');
      const [message] = await Promise.all([once(subscriber, 'pmessage'), publisher.publish('news', 'hello')]);
      subscriber.disconnect();
      return message;
    },
    ['new*', 'news', 'hello'],
  ],
  'fake timers expire keys': [
    async (create) => {
      vi.useFakeTimers();
      const redis = create();
      await redis.set('k', 'v', 'EX', 60);
      vi.advanceTimersByTime(59_000);
      const ttl = await redis.ttl('k');
      vi.advanceTimersByTime(1000);
      vi.runAllTimers();
      return [ttl, await redis.get('k')];
    },
    [1, null],
  ],
  'options of a real deployment': [
    (create) => create({ username: 'app', password: 'secret', tls: {}, enableOfflineQueue: false }).ping(),
    'PONG',
  ],
  'enableOfflineQueue: false refuses commands before connect() and after disconnect()': [
    async (create) => {
      const redis = create({ enableOfflineQueue: false, lazyConnect: true });
      const write = (client = redis) => client.set('k', 'v').catch(({ message }) => message);
      const duplicate = redis.duplicate();
      const outcomes = [await write(), await write(duplicate), await create().get('k')];
      await redis.connect();
      outcomes.push(await write());
      redis.disconnect();
      return [...outcomes, redis.connected, await write()];
    },
    [NOT_WRITEABLE, NOT_WRITEABLE, null, 'OK', false, NOT_WRITEABLE],
  ],
  'awaited commands are done after one setImmediate, also the first ones of an address': [
    (create) => {
      const redis = create({ port: 7004 });
      const work = async () => [await redis.set('k', 1), await redis.incr('k'), await redis.get('k')];
      return afterOneIteration(work());
    },
    ['OK', 2, '2'],
  ],
  'so are transactions, scripts, messages, streams of keys and the end': [
    (create) => {
      const work = async () => {
        const [redis, subscriber] = [create({ db: 2 }), create()];
        await Promise.all([once(redis, 'ready'), subscriber.subscribe('news')]);
        await redis.multi().set('k', 'v').exec();
        const script = await redis.eval("return redis.call('GET', KEYS[1])", 1, 'k');
        const [[, message]] = await Promise.all([once(subscriber, 'message'), create().publish('news', 'hello')]);
        const keys = (await redis.scanStream().toArray()).flat();
        await Promise.all([once(redis, 'end'), redis.quit()]);
        return [script, message, keys];
      };
      return afterOneIteration(work());
    },
    ['v', 'hello', ['k']],
  ],
  'a poller runs under advanceTimersByTimeAsync': [
    async (create) => {
      vi.useFakeTimers();
      const redis = create({ port: 7005 });
      const seen: unknown[] = [];
      const poll = async (): Promise<void> => {
        await redis.set('lock', 'v', 'PX', 1500, 'NX');
        seen.push([await redis.incr('rounds'), await redis.pttl('lock')]);
      };
      setInterval(poll, 1000);
      await vi.advanceTimersByTimeAsync(3000);
      return [...seen];
    },
    [
      [1, 1500],
      [2, 500],
      [3, 1500],
    ],
  ],
  'events and lazyConnect': [
    async (create) => {
      const redis = create({ lazyConnect: true });
      const before = redis.connected;
      await Promise.all([once(redis, 'ready'), redis.connect()]);
      return [before, redis.connected];
    },
    [false, true],
  ],
  'keyspace events': [
    async (create) => {
      const redis = create({ port: 7001, notifyKeyspaceEvents: 'gK', data: { k: 'v' } });
      const subscriber = create({ port: 7001 });
      await subscriber.subscribe('__keyspace@0__:k');
      return (await Promise.all([once(subscriber, 'message'), redis.del('k')]))[0];
    },
    ['__keyspace@0__:k', 'del'],
  ],
  'a subscription that is not awaited': [
    async (create) => {
      const [publisher, subscriber] = [create(), create()];
      const replies = [once(subscriber, 'message'), subscriber.subscribe('mails'), publisher.publish('mails', 'hello')];
      return (await Promise.all(replies))[0];
    },
    ['mails', 'hello'],
  ],
  'a new client is not overtaken by an old one': [
    async (create) => {
      const old = create();
      await old.ping();
      await Promise.all([create().flushall(), old.set('a', '1')]);
      return (await Promise.all([create().set('b', '2'), old.mget('a', 'b')]))[1];
    },
    ['1', '2'],
  ],
  'data comes after a flush that is not awaited': [
    async (create) => (await Promise.all([create().flushall(), create({ data: { k: 'v' } }).get('k')]))[1],
    'v',
  ],
  'connect() right after quit() or disconnect()': [
    async (create) => {
      const redis = create({ data: { k: 'v' } });
      await redis.quit();
      await redis.connect();
      redis.disconnect();
      await redis.connect();
      return redis.get('k');
    },
    'v',
  ],
  'auto-pipelining under fake timers': [
    (create) => {
      vi.useFakeTimers();
      return create({ enableAutoPipelining: true }).set('k', 'v');
    },
    'OK',
  ],
  'a write just before disconnect()': [
    async (create) => {
      const redis = create();
      const written = redis.set('k', 'v');
      redis.disconnect();
      return [await written, await create().get('k')];
    },
    ['OK', 'v'],
  ],
  scanStream: [
    async (create) =>
      (
        await create({ data: { k: 'v' } })
          .scanStream()
          .toArray()
      ).flat(),
    ['k'],
  ],
};

const DIFFERENT: Record<string, [Scenario, skein: unknown, ioredisMock: unknown]> = {
  'blocking commands': [
    (create) => create({ data: { jobs: ['a'] } }).blpop('jobs', 1),
    ['jobs', 'a'],
    expect.stringContaining('Unsupported command'),
  ],
  'a key of another type': [
    (create) => create({ data: { k: ['a'] } }).get('k'),
    expect.stringContaining('throws WRONGTYPE'),
    expect.not.stringContaining('WRONGTYPE'),
  ],
  'cjson in scripts': [
    (create) => create().eval('return cjson.encode({1})', 0),
    '[1]',
    expect.stringMatching(/^throws/),
  ],
  'a command after disconnect()': [
    async (create) => {
      const redis = create();
      redis.disconnect();
      await once(redis, 'end');
      return redis.get('k');
    },
    'throws Connection is closed.',
    null,
  ],
  'duplicate() of a client with data': [
    async (create) => {
      const redis = create({ data: { k: 'first' } });
      await redis.set('k', 'second');
      redis.duplicate().disconnect();
      return redis.get('k');
    },
    'second',
    'first',
  ],
  'a command that is not awaited, on a new client': [
    async (create) => {
      vi.useFakeTimers();
      const redis = create();
      const written = redis.set('k', 'v', 'EX', 60);
      vi.advanceTimersByTime(61_000);
      await written;
      return redis.get('k');
    },
    'v',
    null,
  ],
  'the property data': [async (create) => 'data' in create(), false, true],
};

describe('like ioredis-mock', () => {
  test.each(Object.keys(SAME))('%s', async (name) => {
    const [scenario, expected] = SAME[name];
    expect([await outcomeOf(SkeinMock, scenario), await outcomeOf(IoredisMock, scenario)]).toEqual([
      expected,
      expected,
    ]);
  });
});

describe('unlike ioredis-mock', () => {
  test.each(Object.keys(DIFFERENT))('%s', async (name) => {
    const [scenario, ...expected] = DIFFERENT[name];
    expect([await outcomeOf(SkeinMock, scenario), await outcomeOf(IoredisMock, scenario)]).toEqual(expected);
  });
});

test.each(Object.keys(DATE_MOCKS))('the server keeps its data and uses the system time under %s', async (name) => {
  const scenario: Scenario = async (create) => {
    const redis = create();
    await redis.set('k', 'v', 'EX', 3600);
    DATE_MOCKS[name]();
    return [await redis.get('k'), (await redis.ttl('k')) > 3000, await create({ port: 7006 }).ping()];
  };
  expect(await outcomeOf(SkeinMock, scenario)).toEqual(['v', true, 'PONG']);
});

test('a loop of awaited commands does not starve the event loop', async () => {
  const redis = new SkeinMock();
  let hasTurned = false;
  void oneIteration().then(() => (hasTurned = true));
  let commands = 0;
  for (; !hasTurned && commands < 50_000; commands++) await redis.ping();
  redis.disconnect();
  expect(hasTurned).toBe(true);
});

test('with enableOfflineQueue: false a client that has lost its connection refuses commands until it is back', async () => {
  const redis = new SkeinMock({ enableOfflineQueue: false });
  await redis.ping();
  redis.disconnect(true);
  await once(redis, 'reconnecting');
  await expect(redis.get('k')).rejects.toThrow(NOT_WRITEABLE);
  await once(redis, 'ready');
  expect(await redis.ping()).toBe('PONG');
  redis.disconnect();
});

test('every constructor and factory of the module creates a client with the same mock data', async () => {
  const { Redis, default: Default } = SkeinMock as unknown as Record<string, Mock>;
  const first = new SkeinMock({ data: { k: 'v' } });
  const clients = [
    new Redis(),
    new Default(),
    Redis.createClient(),
    first.createConnectedClient(),
    new Cluster([7000]),
  ];
  for (const client of clients) expect(await client.get('k')).toBe('v');
  await expect(first.lpop('k')).rejects.toBeInstanceOf(ReplyError);
  for (const client of [first, ...clients]) client.disconnect();
});

test('a subscriber receives a message before the promise of its PUBLISH resolves', async () => {
  const messages: string[] = [];
  const publisher = new SkeinMock();
  const subscriber = publisher.duplicate().on('message', (_, text) => messages.push(text));
  await subscriber.subscribe('news');
  await publisher.publish('news', 'hello');
  expect(messages).toEqual(['hello']);
  for (const client of [publisher, subscriber]) client.disconnect();
});

test('data of any size is loaded, and data that Redis cannot store is refused at once', async () => {
  const redis = new SkeinMock({ data: { list: Array.from({ length: 2500 }, (_, i) => i) } });
  expect([await redis.llen('list'), await redis.lindex('list', -1)]).toEqual([2500, '2499']);
  expect(() => new SkeinMock({ data: { user: { address: {} } } })).toThrow('in the key user');
  expect(() => new SkeinMock({ data: { since: new Date() } })).toThrow('in the key since');
  redis.disconnect();
});

test('data for a database that does not exist fails only its own client', async () => {
  const wrong = new SkeinMock({ port: 7003, db: 16, data: { k: 'v' } }).on('error', () => {});
  const other = new SkeinMock(7003);
  const [[error], pong] = await Promise.all([once(wrong, 'error'), other.ping()]);
  expect([error.message, pong]).toEqual(['ERR DB index is out of range', 'PONG']);
  for (const client of [wrong, other]) client.disconnect();
});

test('a duplicate of a cluster is a cluster', () => {
  const cluster = new Cluster([7000]);
  const duplicate = cluster.duplicate();
  expect(duplicate.nodes().map(({ options }) => options.port)).toEqual([7000]);
  for (const client of [cluster, duplicate, ...duplicate.nodes()]) client.disconnect();
});

test('shutdown() rejects with "Connection is closed."', async () => {
  await expect(new SkeinMock(7002).shutdown()).rejects.toThrow('Connection is closed.');
});
