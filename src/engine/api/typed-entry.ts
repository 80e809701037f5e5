/** Key lookups with a type check: the key must have the expected type or not exist. */

import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CommandContext } from './command-context.ts';
import { ERR } from './errors.ts';

/** The memory to reserve besides a value, for a new key's entry and for growth of the keyspace's hash table. */
export const KEY_SLACK_BYTES = 1 << 20;

/**
 * Looks up key argument `arg`, and sets `ctx.ks` and `ctx.entry` (0 if it does not exist). Replies WRONGTYPE and
 * returns false if the type is wrong.
 */
export function typedRead(ctx: CommandContext, arg: number, type: number, reply: ReplyWriter): boolean {
  const h = (ctx.entry = ctx.findRead(arg));
  if (h === 0 || ctx.ks.typeOf(h) === type) return true;
  return reply.reject(ERR.WRONGTYPE, false);
}

/** Works like typedRead for commands that write. */
export function typedWrite(ctx: CommandContext, arg: number, type: number, reply: ReplyWriter): boolean {
  const h = (ctx.entry = ctx.findWrite(arg));
  if (h === 0 || ctx.ks.typeOf(h) === type) return true;
  return reply.reject(ERR.WRONGTYPE, false);
}
