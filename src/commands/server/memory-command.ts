/** MEMORY USAGE and HELP. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STRING } from '../../storage/keyspace/entry.ts';

/** Default of SAMPLES, as in Redis. */
const DEFAULT_SAMPLES = 5;

/**
 * Runs MEMORY USAGE: replies with the bytes allocated for a key and its value. The size of a collection's elements is
 * estimated from SAMPLES elements (0 means all). A compressed size says something about the value, so a user who may
 * not read the value gets the uncompressed size (rule "sizes keep secrets").
 */
export function memoryUsage(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  let samples = DEFAULT_SAMPLES;
  for (let i = 3; i < args.count; i += 2) {
    if (!args.equalsIgnoreCase(i, 'samples') || i + 1 >= args.count) return reply.error(ERR.SYNTAX);
    samples = parseLong(args.buf, args.starts[i + 1], args.ends[i + 1]);
    if (Number.isNaN(samples)) return reply.error(ERR.NOT_INTEGER);
    if (samples < 0) return reply.error(ERR.SYNTAX);
  }
  const h = ctx.findPeek(2);
  if (h === 0) return reply.null();
  const { ks } = ctx;
  const isReadable = mayRead(ctx, args, ks.typeOf(h) === TYPE_STRING ? 'get' : 'lrange');
  reply.integer(isReadable ? ks.memoryOf(h, samples) : ks.uncompressedMemoryOf(h, samples));
}

/** Returns true if the client may run `command` on the key. */
function mayRead({ session, db }: CommandContext, args: Args, command: string): boolean {
  if (session === null) return true;
  const key = args.buf.subarray(args.starts[2], args.ends[2]);
  return [session.user, session.scriptUser].every((user) => user?.mayReadKey(key, db, command) !== false);
}

export const MEMORY_HELP = [
  'DOCTOR',
  '    Report memory problems, with advice.',
  'MALLOC-STATS',
  '    Show allocator statistics for each shard.',
  'PURGE',
  '    Return free pages to the operating system. Requires Linux.',
  'STATS',
  '    Show a breakdown of memory usage.',
  'USAGE <key> [SAMPLES <count>]',
  '    Return the bytes used by a key and its value.',
];
