import { once } from 'node:events';
import net from 'node:net';
import { expect, test } from 'vitest';
import { libc } from '../../../../src/env/libc.ts';
import { keepAlive } from '../../../../src/server/net/keep-alive.ts';
import { socketFd } from '../../../../src/server/net/node-internals/handles.ts';

/** Returns TCP_KEEPIDLE, TCP_KEEPINTVL and TCP_KEEPCNT. */
function optionsOf(socket: net.Socket): number[] {
  const { foreign, addressOf } = libc()!;
  const getsockopt = foreign('int32', 'getsockopt', ['int32', 'int32', 'int32', 'uint64', 'uint64']);
  const memory = Buffer.allocUnsafeSlow(128);
  memory.writeInt32LE(4, 4);
  return [4, 5, 6].map((option) => {
    expect(getsockopt(socketFd(socket), 6, option, addressOf(memory), addressOf(memory) + 4n)).toBe(0);
    return memory.readInt32LE(0);
  });
}

test.runIf(libc() !== null).each([
  [300, [300, 100, 3]],
  [1, [1, 1, 3]],
  [2 ** 31 - 1, [32_767, 10_922, 3]],
])(
  'a keepalive of %d s probes as Redis does, also if it is set before the connection opens',
  async (seconds, wanted) => {
    const server = net.createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    const client = net.connect((server.address() as net.AddressInfo).port, '127.0.0.1');
    keepAlive(client, seconds);
    const [[accepted]] = await Promise.all([once(server, 'connection'), once(client, 'connect')]);
    keepAlive(accepted, seconds);
    expect([optionsOf(accepted), optionsOf(client)]).toEqual([wanted, wanted]);
    client.destroy();
    accepted.destroy();
    server.close();
  },
);
