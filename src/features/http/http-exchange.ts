/** One HTTP request and its response, as the routes see them. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isGranted, joinBuffers } from '../../../native-free-shm/system-room.ts';
import { ERR } from '../../engine/api/errors.ts';
import { isError } from '../../env/thrown.ts';
import { readCredentials, readToken } from './credentials.ts';
import { type HttpClient, TOO_MANY_CLIENTS } from './http-client.ts';
import type { BodyHolder } from './incoming-request.ts';

const JSON_TYPE = 'application/json';
const NO_BYTES = Buffer.alloc(0);
/**
 * The objects of a request and its response take about this much of the heap, and so does each name and value of a
 * header.
 */
const REQUEST_HEAP_BYTES = 2048;
const HEADER_HEAP_BYTES = 64;
const CHUNK_HEAP_BYTES = 256;

/** Must end by `send`, `end` or one of their relatives, because the connection's next request waits for that. */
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

  /** An estimate of the heap memory that the request takes while it waits. */
  get heapBytes(): number {
    const bytes = REQUEST_HEAP_BYTES + this.path.length + this.query.length;
    return this.request.rawHeaders.reduce((sum, text) => sum + HEADER_HEAP_BYTES + text.length, bytes);
  }

  /** Runs a part of the answer. What it throws becomes status 500. */
  attempt(part: () => void | Promise<void>): void {
    const fail = (error: unknown): void => this.fail(500, `ERR ${isError(error) ? error.message : error}`);
    try {
      part()?.catch(fail);
    } catch (error) {
      fail(error);
    }
  }

  // ---- the user

  /** Returns the decoded words of the path. If they are not valid, it answers with an error and returns null. */
  pathWords(): string[] | null {
    const words = this.path.slice(1).split('/');
    if (!this.path.includes('%')) return words;
    try {
      return words.map(decodeURIComponent);
    } catch {
      this.fail(400, 'ERR the path is not valid percent-encoded UTF-8');
      return null;
    }
  }

  /** The token in the query, which Upstash allows. */
  private get queryToken(): string {
    return this.query.includes('_token=') ? (new URLSearchParams(this.query).get('_token') ?? '') : '';
  }

  /** True if the query has a token, be it right or wrong. */
  get hasQueryToken(): boolean {
    return this.queryToken !== '';
  }

  /**
   * Enters a session of the user whom the request names. If that is not possible, it answers with an error and returns
   * false.
   */
  enter(): boolean {
    const { client } = this;
    const header = this.request.headers.authorization;
    const authorization = header ?? this.queryToken;
    if (client.isEntered(authorization)) return true;
    const isUser = (name: string): boolean => client.server.users.find(name) !== null;
    const credentials = (header === undefined ? readToken : readCredentials)(authorization, isUser);
    const errorText = client.enter(authorization, credentials);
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

  /** Reads the whole body. Answers itself if it is too long, and ends if the client does. */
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
      else if (!isGranted(() => (body = joinBuffers([body.subarray(0, bytes), chunk], Math.min(2 * total, max)))))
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
    // With Upstash, a client sends the token of its last write, and a replica waits for that write. Here all threads
    // read the same memory.
    if (this.request.headers['upstash-sync-token'] !== undefined)
      headers.push('Upstash-Sync-Token', this.client.server.runId);
    this.response.writeHead(status, headers);
    this.end(body);
  }

  sendJson(status: number, text: string): void {
    this.send(status, JSON_TYPE, text);
  }

  /** Answers with an error, or breaks the response off if its head has been sent. */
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
