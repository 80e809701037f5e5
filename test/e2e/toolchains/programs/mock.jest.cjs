/**
 * Runs under Jest, once in each test environment. The first test must stay first, because it covers the start of the
 * file's first server.
 */
const { setImmediate } = require('node:timers');
const Redis = require('skein-server/ioredis-mock');

afterEach(() => {
  jest.restoreAllMocks();
  jest.useRealTimers();
});

test('three awaited commands are done after one setImmediate', async () => {
  const redis = new Redis();
  const work = async () => [await redis.set('k', 1), await redis.incr('k'), await redis.get('k')];
  expect(await Promise.race([work(), new Promise(setImmediate)])).toEqual(['OK', 2, '2']);
}, 180_000);

test('a poller runs under advanceTimersByTimeAsync', async () => {
  jest.useFakeTimers();
  const redis = new Redis(7000);
  const rounds = [];
  const poll = async () => {
    await redis.get('k');
    rounds.push(await redis.incr('rounds'));
    setTimeout(poll, 1000);
  };
  setTimeout(poll, 1000);
  await jest.advanceTimersByTimeAsync(5000);
  expect(rounds).toEqual([1, 2, 3, 4, 5]);
}, 180_000);

test('mocking Date does not break a running server, or prevent another from loading and starting', async () => {
  const redis = new Redis(7001);
  await redis.set('k', 'v', 'EX', 3600);
  const date = new Date(0);
  jest.spyOn(global, 'Date').mockImplementation(() => date);
  expect(await redis.get('k')).toBe('v');
  jest.resetModules();
  expect(await new (require('skein-server/ioredis-mock'))().ping()).toBe('PONG');
}, 180_000);
