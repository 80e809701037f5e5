/** A server with an HTTP port, and requests to it. */
import http from 'node:http';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup, type ServerProcess, type StartOptions } from '../../support/server-process.ts';

export interface Answer {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly text: string;
  readonly json: unknown;
}

export interface Request {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Strings and buffers are sent as they are, other values as JSON. */
  readonly body?: unknown;
  readonly agent?: http.Agent;
}

/** Any token is accepted if the default user has no password. */
export const TOKEN = { Authorization: 'Bearer any' };

export class HttpServer {
  readonly process: ServerProcess;
  readonly port: number;

  constructor(process: ServerProcess, port: number) {
    this.process = process;
    this.port = port;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  /** Sends a request. It carries a token unless `headers` are given. */
  ask(path: string, { method, headers = TOKEN, body, agent }: Request = {}): Promise<Answer> {
    const sent = body === undefined || typeof body === 'string' || Buffer.isBuffer(body) ? body : JSON.stringify(body);
    const options = {
      port: this.port,
      host: '127.0.0.1',
      path,
      headers,
      agent: agent ?? false,
      method: method ?? (sent === undefined ? 'GET' : 'POST'),
    };
    return new Promise((resolve, reject) => {
      const request = http.request(options, (response) => {
        const chunks: Buffer[] = [];
        response.on('data', (chunk: Buffer) => chunks.push(chunk));
        response.on('error', reject);
        response.on('end', () => {
          const text = Buffer.concat(chunks).toString();
          const isJson = response.headers['content-type'] === 'application/json';
          const json: unknown = isJson && text !== '' ? JSON.parse(text) : null;
          resolve({ status: response.statusCode!, headers: response.headers, text, json });
        });
      });
      request.on('error', reject);
      request.end(sent);
    });
  }

  /** Runs a pipeline and returns its results. */
  async run(...commands: readonly (readonly unknown[])[]): Promise<unknown[]> {
    const { json } = await this.ask('/pipeline', { body: commands });
    return (json as { result?: unknown; error?: string }[]).map(({ result, error }) => error ?? result);
  }
}

export class HttpServers {
  private readonly servers = new ServerGroup();

  async start(start: Partial<StartOptions> = {}): Promise<HttpServer> {
    const port = await freePort();
    const skeinOptions = { workers: 2, shards: 2, 'http-port': port, ...start.skeinOptions };
    return new HttpServer(await this.servers.start({ command: SKEIN, ...start, skeinOptions }), port);
  }

  removeAll(): Promise<void> {
    return this.servers.removeAll();
  }
}
