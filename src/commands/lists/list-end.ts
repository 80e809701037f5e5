/** Helpers for the list commands: parsing LEFT and RIGHT, the keyspace events for each end, and finishing a removal. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import { GENERIC_EVENT, type KeyEvent, LIST_EVENT } from '../../storage/keyspace/key-events.ts';

export const HEAD = false;
export const TAIL = true;

/** Parses argument `index` as an end of a list. Returns HEAD for LEFT, TAIL for RIGHT, and null for anything else. */
export function tailArgument(args: Args, index: number): boolean | null {
  if (args.equalsIgnoreCase(index, 'right')) return TAIL;
  return args.equalsIgnoreCase(index, 'left') ? HEAD : null;
}

/** Returns the keyspace event `rpop` for the tail, and `lpop` for the head. */
export function popEvent(atTail: boolean): KeyEvent {
  return atTail ? LIST_EVENT.rpop : LIST_EVENT.lpop;
}

/** Returns the keyspace event `rpush` for the tail, and `lpush` for the head. */
export function pushEvent(atTail: boolean): KeyEvent {
  return atTail ? LIST_EVENT.rpush : LIST_EVENT.lpush;
}

/** Prepares the open list, which is that of key argument `arg`, for `elements` more of `bytes` bytes in all. */
export function expectElements(ctx: CommandContext, arg: number, elements: number, bytes: number): void {
  const { lists } = ctx.ks.values;
  const { buf, starts, ends } = ctx.args;
  lists.followKey(ctx.db, buf, starts[arg], ends[arg]);
  lists.expect(elements, bytes);
}

/**
 * Finishes a removal from the open list at key argument `arg`, whose entry is `h`: stores its new root, or removes the
 * key if the list is empty, and signals `event`.
 */
export function finishRemoval(ctx: CommandContext, arg: number, h: Handle, event: KeyEvent, changes: number): void {
  const { ks } = ctx;
  const { lists } = ks.values;
  if (lists.length() === 0) {
    ks.setStructure(ctx.db, h, lists.root, lists.encoding);
    ks.remove(ctx.db, h);
    ctx.signalModified(arg, event, changes);
    ctx.signalModified(arg, GENERIC_EVENT.del, 0);
    return;
  }
  lists.settle();
  ks.setStructure(ctx.db, h, lists.root, lists.encoding);
  ctx.signalModified(arg, event, changes);
}
