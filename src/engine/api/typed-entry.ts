/** Finds a key that must have a certain type, or not exist. */

import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CommandContext } from './command-context.ts';
import { ERR } from './errors.ts';

/** Sets `ctx.entry` (0: the key does not exist) and `ctx.ks`. False: the type is wrong, and the reply is WRONGTYPE. */
export function typedRead(ctx: CommandContext, arg: number, type: number, reply: ReplyWriter): boolean {
  const h = (ctx.entry = ctx.findRead(arg));
  if (h === 0 || ctx.ks.typeOf(h) === type) return true;
  reply.error(ERR.WRONGTYPE);
  return false;
}

/** As typedRead, for commands that write. */
export function typedWrite(ctx: CommandContext, arg: number, type: number, reply: ReplyWriter): boolean {
  const h = (ctx.entry = ctx.findWrite(arg));
  if (h === 0 || ctx.ks.typeOf(h) === type) return true;
  reply.error(ERR.WRONGTYPE);
  return false;
}
