import { once } from 'node:events';
import { duplexPair } from 'node:stream';
import { expect, test } from 'vitest';
import { relay } from '../../../../src/embedded/adapters/relay.ts';

test('the client gets its last reply and the end when the server connection is destroyed', async () => {
  const [application, client] = duplexPair();
  const [connection, server] = duplexPair();
  relay(client, connection);
  server.write('+OK\r\n');
  await once(connection, 'data');
  connection.destroy();
  expect(String(Buffer.concat(await application.toArray()))).toBe('+OK\r\n');
});
