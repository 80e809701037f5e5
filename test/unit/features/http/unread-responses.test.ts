/** Checks the memory that is held for unauthenticated clients that do not read their responses. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { Duplex } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import { serveDashboard } from '../../../../src/features/http/dashboard/serve-dashboard.ts';
import type { HttpClient } from '../../../../src/features/http/http-client.ts';
import { HttpExchange } from '../../../../src/features/http/http-exchange.ts';
import { answerMetrics } from '../../../../src/features/http/metrics/metrics.ts';
import { InProcess } from '../../commands/in-process.ts';

/** Receives a request on a connection whose writes never complete. */
function receive(path: string): Promise<[IncomingMessage, ServerResponse]> {
  const [server, socket] = [createServer(), new Duplex({ read() {}, write() {} })];
  onTestFinished(() => void socket.destroy());
  const received = once(server, 'request');
  server.emit('connection', socket);
  socket.push(`GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
  return received as Promise<[IncomingMessage, ServerResponse]>;
}

test("only a part of the dashboard's script is written to the socket", async () => {
  const [request, response] = await receive('/dashboard/dashboard.js');
  await serveDashboard(request, response);
  expect(response.statusCode).toBe(200);
  expect(response.writableLength).toBeLessThan(20 * 1024);
});

test('the oldest unread metrics are dropped, except for those of users', async () => {
  const { server } = new InProcess().session;
  const responses: ServerResponse[] = [];
  for (let i = 0; i < 35; i++) {
    const [request, response] = await receive('/metrics');
    const client = { server, hasLoggedIn: i === 0, finish() {} } as unknown as HttpClient;
    answerMetrics(new HttpExchange(request, response, client));
    responses.push(response);
  }
  expect(responses.flatMap(({ destroyed }, i) => (destroyed ? [i] : []))).toEqual([1, 2]);
});
