/** Serves the console's WebSocket. See console-protocol.ts. */
import { hash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { joinBuffers } from '../../../../native-free-shm/available-memory.ts';
import type { ReplySink } from '../../../server/net/local-socket.ts';
import { parseJson, readBatch } from '../command-words.ts';
import type { HttpExchange } from '../http-exchange.ts';
import { CONSOLE_PATH, MAX_MESSAGE_BYTES, PROTOCOL } from './console-protocol.ts';
import { type Frame, frameHeader, OPCODE, readFrame } from './websocket-frames.ts';

/** The constant from which the handshake's response is computed (RFC 6455, section 1.3). */
const ACCEPT_GUID = '258EAFA5-E914-47DA-95CA-C5AB0DC85B11';
/** The limit on all bytes that a client sends: the commands, and room for frame headers and control frames. */
const MAX_INPUT_BYTES = MAX_MESSAGE_BYTES + 4096;

function subprotocolsOf({ headers }: IncomingMessage): string[] {
  return (headers['sec-websocket-protocol'] ?? '').split(',').map((name) => name.trim());
}

/**
 * Returns true if the request is the console's handshake. The Origin header is required, because `checkOrigin` is the
 * only protection against other sites: the same-origin policy does not apply to WebSockets.
 */
export function isConsoleHandshake(request: IncomingMessage): boolean {
  const { method, url, headers } = request;
  return (
    method === 'GET' &&
    url === CONSOLE_PATH &&
    headers.origin !== undefined &&
    headers.upgrade?.toLowerCase() === 'websocket' &&
    headers['sec-websocket-version'] === '13' &&
    headers['sec-websocket-key'] !== undefined &&
    subprotocolsOf(request)[0] === PROTOCOL
  );
}

/** Returns the credentials of a handshake in the form of an Authorization header. */
export function handshakeAuthorization(request: IncomingMessage): string {
  return `Basic ${subprotocolsOf(request)[1] ?? ''}`;
}

/** Completes the handshake of an authenticated client. Responds to any other request with status 400. */
export function answerConsole(exchange: HttpExchange): void {
  const { request, client } = exchange;
  // node:http sets `upgrade` if `isConsoleHandshake` has accepted the request.
  if (!('upgrade' in request && request.upgrade === true))
    return exchange.fail(400, `ERR ${CONSOLE_PATH} accepts only the WebSocket of the dashboard`);
  if (!client.reserve(exchange, 2 * MAX_INPUT_BYTES)) return;
  const accept = hash('sha1', request.headers['sec-websocket-key'] + ACCEPT_GUID, 'base64');
  client.socket.write(
    'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n' +
      `Sec-WebSocket-Accept: ${accept}\r\nSec-WebSocket-Protocol: ${PROTOCOL}\r\n\r\n`,
  );
  new ConsoleSocket(exchange).listen();
}

/** Runs the commands of one WebSocket. The exchange never ends, so the connection serves no further HTTP request. */
class ConsoleSocket implements ReplySink {
  private readonly exchange: HttpExchange;
  private readonly socket: Socket;
  /** The received bytes that do not form a complete frame yet. */
  private input: Buffer = Buffer.alloc(0);
  private receivedBytes = 0;
  /** The fragments of the current message. */
  private message: Buffer = Buffer.alloc(0);
  private hasCommands = false;

  constructor(exchange: HttpExchange) {
    this.exchange = exchange;
    this.socket = exchange.client.socket;
  }

  listen(): void {
    const { socket, exchange } = this;
    socket.on('data', (chunk: Buffer) => exchange.attempt(() => this.receive(chunk)));
    // node:http allows half-open sockets, but a page that has gone must not leave a command blocked.
    socket.on('end', () => socket.destroy());
    // The server may also close the session before the commands arrive, as with CLIENT KILL.
    exchange.client.attach(this);
  }

  private receive(chunk: Buffer): void {
    this.receivedBytes += chunk.length;
    if (this.receivedBytes > MAX_INPUT_BYTES) return void this.socket.destroy();
    this.input = joinBuffers([this.input, chunk]);
    while (this.socket.writable) {
      const frame = readFrame(this.input);
      if (frame === null) return;
      if (frame === 'invalid') return void this.socket.destroy();
      this.input = this.input.subarray(frame.bytes);
      this.onFrame(frame);
    }
  }

  private onFrame({ opcode, isFinal, payload }: Frame): void {
    const { client } = this.exchange;
    if (opcode === OPCODE.close) {
      // End the session before the socket has closed, so that a blocked command takes no element in the meantime.
      client.endInput();
      return this.onClosed();
    }
    if (opcode === OPCODE.ping) return this.send(OPCODE.pong, payload);
    if (opcode === OPCODE.pong) return;
    if (this.hasCommands) return client.endInput();
    this.message = joinBuffers([this.message, payload]);
    if (!isFinal) return;
    this.hasCommands = true;
    const commands = readBatch(parseJson(this.message), client.server.commands);
    if (typeof commands !== 'string') return client.run(commands, this);
    this.send(OPCODE.text, Buffer.from(commands));
    this.onClosed();
  }

  private send(opcode: number, payload: Uint8Array, onSent?: () => void): void {
    this.socket.write(frameHeader(opcode, payload.length));
    this.socket.write(payload, onSent);
  }

  onReplies(buf: Buffer, start: number, end: number): boolean {
    if (!this.socket.writable) return true;
    this.send(OPCODE.binary, buf.subarray(start, end), () => this.exchange.client.taken(end - start));
    return false;
  }

  onClosed(): void {
    if (!this.socket.writable) return;
    this.socket.write(frameHeader(OPCODE.close, 0));
    this.socket.destroySoon();
  }
}
