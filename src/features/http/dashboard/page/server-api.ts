/** Sends commands to the server, over HTTP. */
import type { CompressionAdvice } from '../../../../diagnosis/compression-advice.ts';
import { type Bytes, bytesOfText, textOfBytes } from './byte-string.ts';
import { type Answer, CommandError, parseReplies, type Reply } from './reply-parser.ts';

export { type Answer, CommandError, type Reply };

export interface Login {
  /** The user name, or '' to send no credentials, which succeeds if the default user has no password. */
  readonly user: string;
  readonly password: string;
}

/** The name of a command, then its arguments. */
export type Command = readonly (Bytes | number)[];

/** The user name or password is wrong, or is missing where one is needed. */
export class LoginError extends Error {}

/** The request got no response, or a response that did not come from this server. */
export class ConnectionError extends Error {}

/** A reason why the server is not ready. */
export interface NotReady {
  readonly reason: string;
  readonly text: string;
}

const TIMEOUT_MS = 30_000;
export const NOT_RESPONDING = 'The server is not responding.';

/** Sends the login with each request. Its calls reject with LoginError, CommandError or ConnectionError. */
export class ServerApi {
  readonly login: Login;
  /** The login in base64, as in Basic authentication. */
  readonly credentials: string;
  private readonly isLoad: boolean;
  /** True once the page's own commands are sent after READONLY, without which a cluster replica redirects reads. */
  private sendsReadOnly = false;

  /**
   * With `isLoad`, the commands count as ordinary load in the charts. Use it for commands that the user has entered.
   */
  constructor(login: Login, isLoad = false) {
    this.isLoad = isLoad;
    this.login = login;
    this.credentials = btoa(bytesOfText(`${login.user}:${login.password}`));
  }

  /**
   * Returns the replies in order. The commands run one after another, but other clients' commands can run between them.
   * With `signal`, the request has no timeout, and ends when the signal is aborted.
   */
  async runAll(commands: readonly Command[], db = 0, signal?: AbortSignal): Promise<Answer[]> {
    if (commands.length === 0) return [];
    const answers = await this.runPipeline(commands, db, signal);
    const isRedirected = answers.every(
      (answer) => answer instanceof CommandError && answer.message.startsWith('MOVED'),
    );
    if (this.isLoad || !isRedirected) return answers;
    const [denial] = (await this.data('denials', { commands: [['READONLY']] })) as (string | null)[];
    this.sendsReadOnly = denial === null;
    // No command has run, so repeating them is safe.
    return this.sendsReadOnly ? this.runPipeline(commands, db, signal) : answers;
  }

  private async runPipeline(commands: readonly Command[], db: number, signal?: AbortSignal): Promise<Answer[]> {
    const first: Command[] = this.sendsReadOnly ? [['READONLY']] : [];
    const pipeline = new Pipeline([...first, ...commands], db);
    const response = await this.accepted('/pipeline', pipeline.body, signal);
    const answers = pipeline.answersOf(await bodyOf(response.arrayBuffer().then(parseReplies)));
    if (answers === null) throw new ConnectionError(NOT_RESPONDING);
    return answers.slice(first.length);
  }

  /** Runs one command and returns its reply. Throws the CommandError if there is one. */
  async run(command: Command, db = 0): Promise<Reply> {
    const [answer] = await this.runAll([command], db);
    if (answer instanceof CommandError) throw answer;
    return answer;
  }

  stats(): Promise<unknown> {
    return this.request('/figures');
  }

  history(): Promise<unknown> {
    return this.request('/figures/history');
  }

  /** Sends `question` to `/dashboard-data/<name>` (../data-routes.ts), and returns the result. */
  async data(name: string, question: object = {}): Promise<unknown> {
    return ((await this.request(`/dashboard-data/${name}`, JSON.stringify(question))) as { result: unknown }).result;
  }

  /** Lets the server sample its keys with this user's permissions. Returns null if it has none. */
  async compressionEstimate(): Promise<CompressionAdvice | null> {
    return ((await this.request('/compression-estimate', '')) as { advice: CompressionAdvice | null }).advice;
  }

  /** Returns the reasons why the server is not ready, from `/readyz`. Requires no permissions. */
  async readiness(): Promise<NotReady[]> {
    const response = await this.fetch('/readyz');
    const body = await response.text().catch(() => '');
    const reasons = Array.from(body.matchAll(/^([a-z-]+): (.*)$/gm), ([, reason, text]) => ({ reason, text }));
    if (response.ok || reasons.length > 0) return reasons;
    throw new ConnectionError(`The server answered with HTTP status ${response.status}.`);
  }

  private async request(path: string, body?: string): Promise<unknown> {
    return bodyOf((await this.accepted(path, body)).json());
  }

  /** Returns the response if its status is 2xx. Otherwise throws the error that the response reports. */
  private async accepted(path: string, body?: string, signal?: AbortSignal): Promise<Response> {
    const response = await this.fetch(path, body, signal);
    if (response.ok) return response;
    if (response.status === 401) throw new LoginError('Wrong user name or password.');
    const answer = (await response.json().catch(() => null)) as { error?: unknown } | null;
    if (typeof answer?.error === 'string') throw new CommandError(answer.error);
    throw new ConnectionError(`The server answered with HTTP status ${response.status}.`);
  }

  private async fetch(path: string, body?: string, signal = AbortSignal.timeout(TIMEOUT_MS)): Promise<Response> {
    try {
      return await fetch(path, {
        method: body === undefined ? 'GET' : 'POST',
        headers: {
          ...(this.login.user === '' ? {} : { Authorization: `Basic ${this.credentials}` }),
          'Content-Type': 'application/json',
          'Upstash-Response-Format': 'resp2',
          ...(this.isLoad ? {} : { 'Skein-Dashboard': '1' }),
        },
        body,
        cache: 'no-store',
        credentials: 'omit',
        signal,
      });
    } catch (cause) {
      throw new ConnectionError(NOT_RESPONDING, { cause });
    }
  }
}

/** Reports a body that is cut off or malformed as a ConnectionError. */
function bodyOf<T>(reading: Promise<T>): Promise<T> {
  return reading.catch((cause: unknown) => {
    throw new ConnectionError('The response of the server is incomplete or malformed.', { cause });
  });
}

/** The request for commands that run in database `db`. Every request starts in database 0, so it may need a SELECT. */
export class Pipeline {
  readonly body: string;
  private readonly count: number;
  private readonly selects: boolean;

  constructor(commands: readonly Command[], db: number) {
    const select: Command[] = db === 0 ? [] : [['SELECT', db]];
    this.body = JSON.stringify([...select, ...commands].map((words) => words.map(encodeArgument)));
    this.count = commands.length;
    this.selects = db !== 0;
  }

  /** Returns an answer for each command, or null if replies are missing. An error of SELECT replaces every answer. */
  answersOf(replies: readonly Answer[]): Answer[] | null {
    const answers = replies.slice(this.selects ? 1 : 0);
    if (answers.length < this.count) return null;
    return this.selects && replies[0] instanceof CommandError ? answers.fill(replies[0]) : answers;
  }
}

/** Encodes an argument for JSON: valid UTF-8 as a string, and other bytes as `{ base64 }`. */
function encodeArgument(argument: Bytes | number): string | { base64: string } {
  if (typeof argument === 'number') return String(argument);
  return textOfBytes(argument) ?? { base64: btoa(argument) };
}

/** Returns the pairs of names and values of a flat list. */
export function pairsOf(reply: Answer): [Bytes, Reply][] {
  if (!Array.isArray(reply)) return [];
  return Array.from({ length: reply.length / 2 }, (_, i) => [String(reply[i * 2]), reply[i * 2 + 1] as Reply]);
}
