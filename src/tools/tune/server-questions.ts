/** Sends individual control commands, such as INFO, to a server, separately from the generated load. */
import type { Host } from '../../env/host.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import type { CliOptions } from '../cli/cli-options.ts';
import { type Address, ServerLink } from '../cli/server-link.ts';
import type { LoadTarget } from './load-clients.ts';

const TIMEOUT_MS = 60_000;

export type ServerAccess = Address & Pick<CliOptions, 'user' | 'password'>;
export type InfoFields = ReadonlyMap<string, string>;

/** Rejects if `work` takes more than a minute longer than `expectedMs`, so that a hung server cannot hang the tool. */
export function withTimeout<T>(
  work: Promise<T>,
  expectedMs = 0,
  after: Host['after'] = (ms, run) => setTimeout(run, ms),
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = after(expectedMs + TIMEOUT_MS, () => reject(new Error('the server does not answer')));
    work.then(resolve, reject).finally(() => timer.close());
  });
}

/** The server has replied with an error. */
export class ReplyError extends Error {
  readonly reply: string;

  constructor(command: string, reply: string) {
    super(`${command} failed: ${reply}`);
    this.reply = reply;
  }
}

/** Sends a command and returns its reply. Throws ReplyError if the reply is an error. */
export async function ask(link: ServerLink, ...words: string[]): Promise<Reply> {
  link.send(words);
  const reply = await withTimeout(link.next());
  if (reply.kind === 'error') throw new ReplyError(words[0], reply.text);
  return reply;
}

/** Sends the commands in one pipeline, and returns their replies, including errors. */
export async function askAll(link: ServerLink, commands: readonly (readonly string[])[]): Promise<Reply[]> {
  link.sendAll(commands);
  const replies: Reply[] = [];
  while (replies.length < commands.length) replies.push(link.take() ?? (await withTimeout(link.next())));
  return replies;
}

/** Returns the `name:value` lines of an INFO text. Of lines with the same name, the last one counts. */
export function infoFields(text: string): InfoFields {
  return new Map([...text.matchAll(/^([^#:\r\n]+):(.*)$/gm)].map(([, name, value]) => [name, value]));
}

/** Sends INFO for one section, and returns its fields as texts. */
export async function askInfo(link: ServerLink, section: string): Promise<InfoFields> {
  return infoFields((await ask(link, 'INFO', section)).text);
}

/** Connects, logs in if there is a password, and closes the link when `use` has settled. */
export async function withServer<T>(server: ServerAccess, use: (link: ServerLink) => Promise<T>): Promise<T> {
  const link = await withTimeout(ServerLink.open(server));
  try {
    if (server.password !== null)
      await ask(link, 'AUTH', ...(server.user === '' ? [] : [server.user]), server.password);
    return await use(link);
  } finally {
    link.close();
  }
}

/** Works like `withServer` for a port on 127.0.0.1. */
export function withLink<T>({ port, password }: LoadTarget, use: (link: ServerLink) => Promise<T>): Promise<T> {
  return withServer({ host: '127.0.0.1', port, socket: '', tls: null, user: '', password: password ?? null }, use);
}
