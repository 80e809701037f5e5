/** Reports a command's key arguments to the clients that watch or cache them. Both functions need a routed command. */
import type { Args } from '../../resp/args.ts';
import type { Command } from '../api/command.ts';
import type { OperationContext } from '../api/operation-context.ts';
import { FLAG } from '../api/spec/spec.ts';
import type { ShardRouter } from './shard-router.ts';

/** Signals all keys of a command that has changed data but signalled no key, so that their watchers are notified. */
export function signalAllKeys(ctx: OperationContext, router: ShardRouter, command: Command, args: Args): void {
  const keys = router.keysOf(command, args);
  for (let i = 0; i < keys; i++) {
    const arg = router.keyArgs[i];
    ctx.signalKeyEvent(ctx.spaces[ctx.shardOfArg[arg]], ctx.db, args.buf, args.starts[arg], args.ends[arg], null);
  }
}

/**
 * Tracks the keys that a command reads, for client-side caching (rule "one order for pushes",
 * rule "durable before visible").
 */
export function trackReads(ctx: OperationContext, router: ShardRouter, command: Command, args: Args): void {
  if ((command.flagBits & FLAG.readonly) === 0) return;
  const { buf, starts, ends } = args;
  const keys = router.keysOf(command, args);
  for (let i = 0; i < keys; i++) {
    const arg = router.keyArgs[i];
    ctx.reads!.record(ctx.shardOfArg[arg], ctx.hashes[arg], buf, starts[arg], ends[arg]);
  }
}
