/** The baseline of bench/features/http.ts: Node's HTTP server alone. It reads each request and answers the same bytes. Arguments: port, answer. */
import { createServer } from 'node:http';

const [port, answer] = process.argv.slice(2);
// a text leaves together with its head
const head = ['Content-Type', 'application/json', 'Content-Length', String(Buffer.byteLength(answer))];

createServer((request, response) => {
  request.on('data', () => {});
  request.on('end', () => {
    response.writeHead(200, head);
    response.end(answer);
  });
}).listen(Number(port), '127.0.0.1', () => process.stdout.write('listening\n'));
