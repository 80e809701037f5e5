/** One HTTP worker of the shop. All workers open the same directory, and so share one background server. */
import cluster from 'node:cluster';
import { createServer as createHttpServer, type IncomingMessage } from 'node:http';
import { Server } from 'node:net';
import { createServer } from 'skein-server';
import { initializeStock, issueToken, placeOrder, RequestError, recordPayment } from './shop.js';

const { db } = await createServer({ dir: './data', background: true, port: false, log: console.log });
initializeStock(db);

function route(request: IncomingMessage): object {
  const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost');
  const parameter = (name: string): string => searchParams.get(name) ?? '';
  switch (`${request.method} ${pathname}`) {
    case 'GET /stock':
      return db.hgetall('stock');
    case 'POST /tokens':
      return { token: issueToken(db) };
    case 'POST /orders':
      return { id: placeOrder(db, parameter('token'), parameter('item'), Number(parameter('quantity'))) };
    case 'POST /payments':
      return { recorded: recordPayment(db, parameter('order')) };
    default:
      throw new RequestError(404, 'unknown route');
  }
}

const http = createHttpServer((request, response) => {
  response.setHeader('content-type', 'application/json');
  if (!http.listening) response.setHeader('connection', 'close');
  try {
    response.end(JSON.stringify(route(request)));
  } catch (error) {
    if (!(error instanceof RequestError)) console.error(error);
    const { status, message } = error instanceof RequestError ? error : { status: 500, message: 'internal error' };
    response.writeHead(status).end(JSON.stringify({ error: message }));
  }
});
http.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () => process.send?.('ready'));

// Disconnect before the exit, so that a connection that is on its way to this worker goes to another one.
function exit(): void {
  if (cluster.worker?.isConnected()) cluster.worker.disconnect().on('disconnect', () => process.exit());
  else process.exit();
}

// PM2 sends SIGINT before a reload or a stop. In Node.js 26, http.close() also drops the accepted connections whose
// request has not been read yet. The close() of net.Server waits for them.
process.on('SIGINT', () => Server.prototype.close.call(http, exit));
