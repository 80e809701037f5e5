/** Sends commands to the server, over HTTP. */
import type { CompressionAdvice } from '../../../../diagnosis/compression-advice.ts';
import { type Bytes, bytesOfText, textOfBytes } from './byte-string.ts';

export interface Login {
  readonly user: string;
  readonly password: string;
}

/** Maps are flat lists of names and values, as in RESP2. */
export type Reply = Bytes | number | null | Reply[];
export type Answer = Reply | CommandError;
/** The name of a command, then its arguments. */
export type Command = readonly (Bytes | number)[];

/** The server replied with an error. */
export class CommandError extends Error {
  get isForbidden(): boolean {
    return this.message.startsWith('NOPERM');
  }
}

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

/** Sends the login with each request. Its calls reject with LoginError, CommandError or ConnectionError. */
export class ServerApi {
  readonly login: Login;
  private readonly authorization: string;
  private readonly isLoad: boolean;

  /**
   * With `isLoad`, the commands count as ordinary load in the charts. Use it for commands that the user has entered.
   */
  constructor(login: Login, isLoad = false) {
    this.isLoad = isLoad;
    this.login = login;
    this.authorization = `Basic ${btoa(bytesOfText(`${login.user}:${login.password}`))}`;
  }

  /**
   * Returns the replies in order. The commands run one after another, but other clients' commands can run between them.
   */
  async runAll(commands: readonly Command[], db = 0): Promise<Answer[]> {
    if (commands.length === 0) return [];
    const select: Command[] = db === 0 ? [] : [['SELECT', db]];
    const body = [...select, ...commands].map((words) => words.map(encodeArgument));
    const answers = (await this.request('/pipeline', JSON.stringify(body))) as { result?: unknown; error?: string }[];
    const decoded = answers.map(({ result, error }) =>
      error === undefined ? decodeReply(result) : new CommandError(error),
    );
    if (select.length === 0) return decoded;
    const selected = decoded.shift();
    return selected instanceof CommandError ? commands.map(() => selected) : decoded;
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
    const response = await this.fetch(path, body);
    if (response.status === 401) throw new LoginError('Wrong user name or password.');
    const answer: unknown = await response
      .text()
      .then((text) => JSON.parse(text, path === '/pipeline' ? withExactIntegers : undefined))
      .catch(() => null);
    if (response.ok && answer !== null) return answer;
    const error = (answer as { error?: unknown } | null)?.error;
    if (typeof error === 'string') throw new CommandError(error);
    throw new ConnectionError(`The server answered with HTTP status ${response.status}.`);
  }

  private async fetch(path: string, body?: string): Promise<Response> {
    try {
      return await fetch(path, {
        method: body === undefined ? 'GET' : 'POST',
        headers: {
          Authorization: this.authorization,
          'Content-Type': 'application/json',
          'Upstash-Encoding': 'base64',
          ...(this.isLoad ? {} : { 'Skein-Dashboard': '1' }),
        },
        body,
        cache: 'no-store',
        credentials: 'omit',
        signal: AbortSignal.timeout(TIMEOUT_MS),
      });
    } catch {
      throw new ConnectionError('The server is not responding.');
    }
  }
}

/** Encodes an argument for JSON: valid UTF-8 as a string, and other bytes as `{ base64 }`. */
function encodeArgument(argument: Bytes | number): string | { base64: string } {
  if (typeof argument === 'number') return String(argument);
  return textOfBytes(argument) ?? { base64: btoa(argument) };
}

/**
 * Turns an integer that a number would round, such as a large index of an array, into a string reply. In a browser that
 * does not provide the source text it is marked with `~`, so that no command mistakes it for the exact value.
 */
function withExactIntegers(_name: string, value: unknown, context?: { source?: string }): unknown {
  return typeof value === 'number' && !Number.isSafeInteger(value) ? btoa(context?.source ?? `~${value}`) : value;
}

/** Decodes a reply. Strings come in base64, except OK. */
function decodeReply(reply: unknown): Reply {
  if (typeof reply === 'string') return reply === 'OK' ? reply : atob(reply);
  if (Array.isArray(reply)) return reply.map(decodeReply);
  return reply as number | null;
}

/** Returns the pairs of names and values of a flat list. */
export function pairsOf(reply: Reply): [Bytes, Reply][] {
  if (!Array.isArray(reply)) return [];
  return Array.from({ length: reply.length / 2 }, (_, i) => [String(reply[i * 2]), reply[i * 2 + 1]]);
}
