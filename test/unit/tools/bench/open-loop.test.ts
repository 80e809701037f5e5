/** Tests that the load of the `latency` benchmark cannot hide a stall. */
import { once } from 'node:events';
import net from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { OpenLoop, worstWindowMs } from '../../../../bench/server/latency/open-loop.ts';
import { ReplyCounter } from '../../../../src/tools/tune/reply-counter.ts';
import { addTime, newBuckets, timeAt } from '../../../../src/tools/tune/time-buckets.ts';

/** Runs one command per millisecond against a server that sends no reply until it has received 200 commands. */
async function runAgainstStall(reply: string) {
  const { promise: stallEnded, resolve } = Promise.withResolvers<void>();
  let received = 0;
  const server = net.createServer((socket) => {
    const requests = new ReplyCounter();
    socket.on('error', () => socket.destroy());
    socket.on('data', async (bytes: Buffer) => {
      const count = requests.count(bytes, bytes.length);
      received += count;
      if (received >= 200) resolve();
      await stallEnded;
      socket.write(reply.repeat(count));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const load = await OpenLoop.connect({ port: (server.address() as net.AddressInfo).port, pid: process.pid }, 1000);
  onTestFinished(() => {
    load.close();
    server.close();
  });
  const seconds = await load.runDuring(10, () => stallEnded);
  return { seconds, received };
}

test('keeps sending during a stall, and measures each command from the time at which it was due', async () => {
  const { seconds, received } = await runAgainstStall('+OK\r\n');
  expect(seconds.flatMap((second) => [...second]).reduce((sum, count) => sum + count)).toBe(received);
  expect(timeAt(seconds, 1 - 100 / received)).toBeGreaterThan(95);
});

test('fails if a reply is an error', async () => {
  await expect(runAgainstStall('-OOM full\r\n')).rejects.toThrow('OOM full');
});

test('the worst window shows a stall that the whole event would dilute', () => {
  const seconds = Array.from({ length: 30 }, newBuckets);
  for (const second of seconds) addTime(second, 1, 1000);
  addTime(seconds[29], 100, 10);
  expect([5, 30, 40].map((length) => Math.round(worstWindowMs(seconds, length)))).toEqual([100, 1, 1]);
});
