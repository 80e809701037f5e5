/** SCRIPT and its subcommands. */

import { busyError } from '../../engine/api/errors.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { scriptSha, shaOfArgument } from '../../engine/scripting/script-sha.ts';
import { RUNS } from '../../engine/scripting/script-store.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const NOTHING_RUNS = 'NOTBUSY No scripts in execution right now.';
const HAS_WRITTEN =
  'UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command.';

export function scriptLoad(session: Session, args: Args, reply: ReplyWriter): void {
  const { scripting, ownCounters, users } = session.server;
  const source = args.buf.subarray(args.starts[2], args.ends[2]);
  const sha = scriptSha(source);
  const header = scripting.add(sha, source, {
    isLoaded: true,
    isAccepted: session.user === users.server,
    onEvicted: (count) => {
      ownCounters[COUNTER.evictedScripts] += count;
    },
  });
  if (typeof header === 'string') reply.error(header);
  else reply.bulkText(sha);
}

export function scriptExists(session: Session, args: Args, reply: ReplyWriter): void {
  reply.array(args.count - 2);
  for (let i = 2; i < args.count; i++) {
    reply.integer(session.server.scripting.exists(shaOfArgument(args, i)) ? 1 : 0);
  }
}

/** Runs Valkey's SCRIPT SHOW sha1. */
export function scriptShow(session: Session, args: Args, reply: ReplyWriter): void {
  const source = session.server.scripting.sourceOf(shaOfArgument(args, 2));
  if (source === undefined) reply.error('NOSCRIPT No matching script.');
  else reply.bulk(source, 0, source.length);
}

export function scriptFlush(session: Session, args: Args, reply: ReplyWriter): void {
  const isMode = args.count === 3 && (args.equalsIgnoreCase(2, 'sync') || args.equalsIgnoreCase(2, 'async'));
  if (args.count !== 2 && !isMode) return reply.error('ERR SCRIPT FLUSH only support SYNC|ASYNC option');
  const { store } = session.server.scripting;
  store.scripts.flush();
  store.changeJsonSettings(RUNS.script);
  reply.ok();
}

export function scriptDebug(_session: Session, args: Args, reply: ReplyWriter): void {
  if (args.equalsIgnoreCase(2, 'no')) return reply.ok();
  if (args.equalsIgnoreCase(2, 'yes') || args.equalsIgnoreCase(2, 'sync')) {
    return reply.error('ERR the script debugger is not supported');
  }
  reply.error('ERR Use SCRIPT DEBUG YES/SYNC/NO');
}

/**
 * Runs SCRIPT KILL and FUNCTION KILL: terminates the longest-running script, if it is of the given `kind` and has not
 * written.
 */
export function killRunning(session: Session, kind: number, reply: ReplyWriter): void {
  const { server } = session;
  const { store } = server.scripting;
  const thread = store.slowThread(0, server.uptimeMs());
  if (thread === 0 || store.runs(thread) !== kind) {
    if (thread !== 0) return reply.error(busyError(store.runs(thread)));
    return reply.error(NOTHING_RUNS);
  }
  if (!store.kill(thread)) return reply.error(HAS_WRITTEN);
  reply.ok();
}

/**
 * Returns the BUSY error if a script has exceeded `busy-reply-threshold`, otherwise null. For commands that the gate
 * admits during a slow script, but that are allowed only with certain arguments, such as SHUTDOWN NOSAVE.
 */
export function slowScriptError({ server }: Session): string | null {
  const { store } = server.scripting;
  const threshold = server.settings.number('busy-reply-threshold');
  const thread = threshold > 0 ? store.slowThread(threshold, server.uptimeMs()) : 0;
  return thread === 0 ? null : busyError(store.runs(thread));
}

export const SCRIPT_HELP = [
  'DEBUG (YES|SYNC|NO)',
  '    Not supported: this version has no script debugger.',
  'EXISTS <sha1> [<sha1> ...]',
  '    Check which of these scripts are in the script cache.',
  'FLUSH [ASYNC|SYNC]',
  '    Remove all scripts from the script cache.',
  'KILL',
  '    Terminate the running script, unless it has already modified data.',
  'LOAD <script>',
  '    Load a script into the script cache without running it.',
  'SHOW <sha1>',
  '    Return the source code of a cached script.',
];
