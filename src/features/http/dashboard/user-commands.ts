/**
 * Runs commands inside the server for the dashboard, as the user of a request. Permissions are checked beforehand,
 * because a command that the page has chosen is not an attempt by the user, and does not belong in ACL LOG.
 */
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { type RunCommands, SampleRefusedError } from '../../../diagnosis/key-sample/random-keys.ts';
import { ALLOWED, denialText, findDenial } from '../../../engine/api/session/permission.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import { setImmediate } from '../../../env/real-time.ts';
import { Args } from '../../../resp/args.ts';
import { type Reply, ReplyDecoder } from '../../../resp/reply-decoder.ts';
import type { HttpExchange } from '../http-exchange.ts';

/** A command name and its arguments. Each character is one byte. */
export type Words = readonly string[];

/** The heap bytes that decoded replies and their JSON text use for each byte of RESP, if the elements are short. */
const HEAP_PER_REPLY_BYTE = 8;

/** The request cannot be answered. The message is an error reply, such as `NOPERM …`. */
export class RefusedError extends Error {}

/** Runs `produce`, and sends its result as JSON. A refused command gives status 400 with its error. */
export async function sendOutcome(exchange: HttpExchange, produce: () => Promise<object>): Promise<void> {
  try {
    exchange.sendJson(200, JSON.stringify(await produce()));
  } catch (error) {
    if (!(error instanceof RefusedError || error instanceof SampleRefusedError)) throw error;
    exchange.fail(400, error.message);
  }
}

/** Returns the commands that select `db` in a new session. */
export function selecting(db: number): Words[] {
  return db === 0 ? [] : [['SELECT', String(db)]];
}

/**
 * Returns the NOPERM error that the command would get in database `db`, or null. The error names no key. An unknown or
 * malformed command gives null, because it fails before the permission check.
 */
export function denialOf({ user, server }: Session, words: Words, db: number): string | null {
  if (user.isUnrestricted) return null;
  const args = Args.ofList(words);
  const command = server.commands.lookup(args);
  if (command === null || !command.arityFits(args.count)) return null;
  const denial = findDenial(user, command, args, db);
  return denial === ALLOWED ? null : `NOPERM ${denialText(user, command, denial, null)}`;
}

/**
 * Returns a function that runs a pipeline in the session of the request, and reserves heap for its replies. If the
 * user may not run one of the commands, the function runs none of them and throws RefusedError.
 */
export function commandsOf(exchange: HttpExchange): RunCommands {
  const { client } = exchange;
  const { session } = client;
  return (commands) =>
    new Promise((resolve, reject) => {
      requirePermissions(session, commands);
      const decoder = new ReplyDecoder();
      const replies: Reply[] = [];
      let needed = 0;
      const binary = commands.map((words) => words.map((word) => Buffer.from(word, 'latin1')));
      client.run(binary, {
        onReplies(buf, start, end) {
          needed += HEAP_PER_REPLY_BYTE * (end - start);
          // A failed reservation disconnects the client, which ends the session.
          if (needed > exchange.reservedBytes && !client.reserve(exchange, needed - exchange.reservedBytes))
            return true;
          decoder.push(copyOf(buf, start, end));
          for (let reply = decoder.next(); reply !== null; reply = decoder.next()) replies.push(reply);
          // Continue in a later event loop turn, so that the worker serves its other clients between the pipelines.
          if (replies.length === commands.length) setImmediate(() => resolve(replies));
          return true;
        },
        onClosed: () => reject(new Error('the server has closed the connection')),
      });
    });
}

function requirePermissions(session: Session, commands: readonly Words[]): void {
  let { db } = session;
  for (const words of commands) {
    const denial = denialOf(session, words, db);
    if (denial !== null) throw new RefusedError(denial);
    if (words[0] === 'SELECT') db = Number(words[1]);
  }
}

/** Runs the commands, and returns the reply to the last command. Throws RefusedError if any reply is an error. */
export async function lastReply(run: RunCommands, commands: readonly Words[]): Promise<Reply> {
  const replies = await run(commands);
  const failed = replies.find(({ kind }) => kind === 'error');
  if (failed !== undefined) throw new RefusedError(failed.text);
  return replies[replies.length - 1];
}
