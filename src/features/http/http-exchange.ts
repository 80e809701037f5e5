/** One HTTP request and its response, as passed to the route handlers. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { joinBuffers, tryAllocate } from '../../../native-free-shm/available-memory.ts';
import { ERR } from '../../engine/api/errors.ts';
import { isError } from '../../env/thrown.ts';
import { readCredentials, readToken } from './credentials.ts';
import { type HttpClient, TOO_MANY_CLIENTS } from './http-client.ts';
import type { BodyHolder } from './incoming-request.ts';

const JSON_TYPE = 'application/json';
const NO_BYTES = Buffer.alloc(0);
/**
 * Estimated heap overhead of a request with its response object, of each header name or value, and of each buffered
 * body chunk.
 */
const REQUEST_HEAP_BYTES = 2048;
const HEADER_HEAP_BYTES = 64;
const CHUNK_HEAP_BYTES = 256;

/**
 * The handler must complete the exchange with `send`, `sendJson`, `fail`, `redirect` or `end`, because the connection's
 * next request waits until then.
 */
export class HttpExchange implements BodyHolder {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly client: HttpClient;
  /** The path of the URL, without the query. */
  readonly path: string;
  /** The query of the URL, without the question mark. */
  readonly query: string;
  /** The heap bytes that the client has reserved for this request, until it is answered. */
  reservedBytes = 0;
  private isFinished = false;

  constructor(request: IncomingMessage, response: ServerResponse, client: HttpClient) {
    this.request = request;
    this.response = response;
    this.client = client;
    const url = request.url ?? '/';
    const mark = url.indexOf('?');
    this.path = mark < 0 ? url : url.slice(0, mark);
    this.query = mark < 0 ? '' : url.slice(mark + 1);
  }

  /** An estimate of the heap memory that the request uses while it is queued. */
  get heapBytes(): number {
    const bytes = REQUEST_HEAP_BYTES + this.path.length + this.query.length;
    return this.request.rawHeaders.reduce((sum, text) => sum + HEADER_HEAP_BYTES + text.length, bytes);
  }

  /** Runs one step of the request handler. An exception or a rejected promise becomes a response with status 500. */
  attempt(part: () => void | Promise<void>): void {
    const fail = (error: unknown): void => this.fail(500, `ERR ${isError(error) ? error.message : error}`);
    try {
      part()?.catch(fail);
    } catch (error) {
      fail(error);
    }
  }

  // ---- URL and authentication

  /**
   * Returns the percent-decoded path segments. If the encoding is invalid, responds with status 400 and returns null.
   */
  pathSegments(): string[] | null {
    const words = this.path.slice(1).split('/');
    if (!this.path.includes('%')) return words;
    try {
      return words.map(decodeURIComponent);
    } catch {
      this.fail(400, 'ERR the path is not valid percent-encoded UTF-8');
      return null;
    }
  }

  /** The `_token` query parameter, which Upstash accepts instead of an Authorization header, or ''. */
  private get queryToken(): string {
    return this.query.includes('_token=') ? (new URLSearchParams(this.query).get('_token') ?? '') : '';
  }

  /** True if the query contains a `_token`, whether or not it is valid. */
  get hasQueryToken(): boolean {
    return this.queryToken !== '';
  }

  /**
   * Authenticates the request, and opens or reuses a session for its user. On failure, responds with status 401 (or 503
   * if there are too many clients) and returns false.
   */
  authenticate(): boolean {
    const { client } = this;
    const header = this.request.headers.authorization;
    const authorization = header ?? this.queryToken;
    if (client.canReuseSession(authorization)) return true;
    const isUser = (name: string): boolean => client.server.users.find(name) !== null;
    const credentials = (header === undefined ? readToken : readCredentials)(authorization, isUser);
    const errorText = client.openSession(authorization, credentials);
    if (errorText !== null) this.fail(errorText === TOO_MANY_CLIENTS ? 503 : 401, errorText);
    return errorText === null;
  }

  /** True if the request has Upstash's header that asks for strings in base64. */
  get wantsBase64(): boolean {
    return this.request.headers['upstash-encoding'] === 'base64';
  }

  // ---- the body

  holdChunk(bytes: number): boolean {
    return !this.isFinished && this.client.reserve(this, CHUNK_HEAP_BYTES + bytes);
  }

  /**
   * Reads the whole body and passes it to `take`. Responds with status 413 instead if the body exceeds http-max-body,
   * or with 503 if no buffer can be allocated. `take` is not called if the client disconnects first.
   */
  readBody(take: (body: Buffer) => void): void {
    const { request } = this;
    const max = this.client.server.settings.number('http-max-body');
    let body: Buffer = NO_BYTES;
    let bytes = 0;
    // One buffer collects the body, because a client may send millions of tiny chunks.
    const add = (chunk: Buffer): void => {
      const total = bytes + chunk.length;
      if (total > max) return refuse();
      if (bytes === 0) body = chunk;
      else if (total <= body.length) chunk.copy(body, bytes);
      else if (!tryAllocate(() => (body = joinBuffers([body.subarray(0, bytes), chunk], Math.min(2 * total, max)))))
        return refuse(503, ERR.NO_BUFFER);
      bytes = total;
    };
    const refuse = (status = 413, error = `ERR the body is longer than ${max} bytes (http-max-body)`): void => {
      request.off('data', add);
      request.off('end', end);
      this.response.shouldKeepAlive = false;
      this.fail(status, error);
    };
    const end = (): void => this.attempt(() => take(body.subarray(0, bytes)));
    if (Number(request.headers['content-length']) > max) return refuse();
    request.on('data', add);
    request.on('end', end);
  }

  // ---- the response

  send(status: number, type: string, body: string | Buffer): void {
    if (this.isFinished) return;
    const headers = ['Content-Type', type, 'Content-Length', String(Buffer.byteLength(body))];
    // An Upstash client sends the sync token of its last write, so that a replica can wait for that write. Here all
    // threads read the same memory, so a constant token is enough.
    if (this.request.headers['upstash-sync-token'] !== undefined)
      headers.push('Upstash-Sync-Token', this.client.server.runId);
    this.response.writeHead(status, headers);
    this.end(body);
  }

  sendJson(status: number, text: string): void {
    this.send(status, JSON_TYPE, text);
  }

  /** Responds with a JSON error. If the headers have already been sent, aborts the response instead. */
  fail(status: number, error: string): void {
    const { response } = this;
    if (response.headersSent) return void response.destroy();
    if (status === 401) response.setHeader('WWW-Authenticate', 'Bearer');
    this.sendJson(status, JSON.stringify({ error }));
  }

  redirect(path: string): void {
    this.response.writeHead(302, { Location: path, 'Content-Length': '0' });
    this.end();
  }

  /** Ends the response, and lets the next request of this connection begin. */
  end(lastPart: string | Buffer = ''): void {
    if (this.isFinished) return;
    this.isFinished = true;
    this.response.end(lastPart);
    this.client.finish(this);
  }
}
