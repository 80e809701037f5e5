import { expect, onTestFinished, test } from 'vitest';
import type { RedisMemoryServerOptions } from '../../../src/embedded/program-api.ts';
import { RedisMemoryServer } from '../../../src/embedded/redis-memory-server.ts';

test('a port that is taken is replaced by a free one, as in redis-memory-server', async () => {
  const start = (options?: RedisMemoryServerOptions) => {
    const server = new RedisMemoryServer(options);
    onTestFinished(async () => void (await server.stop()));
    return server.getPort();
  };
  const taken = await start();
  expect(await start({ instance: { port: taken } })).not.toBe(taken);
});

test('RedisMemoryServer starts on demand, rejects a second start, and can start again after a stop', async () => {
  const server = await RedisMemoryServer.create();
  onTestFinished(async () => void (await server.stop()));
  expect(server.getInstanceInfo()).toBe(false);
  const instance = await server.ensureInstance();
  expect([server.getInstanceInfo(), await server.getHost()]).toEqual([instance, '127.0.0.1']);
  await expect(server.start()).rejects.toMatchObject({ code: 'SKEIN_INVALID_STATE' });
  expect([await server.stop(), await server.stop(), server.getInstanceInfo()]).toEqual([true, true, false]);
  expect([await server.start(), await server.getIp()]).toEqual([true, instance.ip]);
});

test('stop() resolves after a failed start, so that a teardown hook does not hide the startup error', async () => {
  const server = new RedisMemoryServer({ instance: { args: ['--maxmemory', 'much'] } });
  await expect(server.start()).rejects.toThrow('maxmemory');
  expect(await server.stop()).toBe(true);
  await expect(server.start()).rejects.toThrow('maxmemory');
  await server.stop();
});
