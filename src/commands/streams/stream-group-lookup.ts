/** Look-up of consumer groups. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { typedRead, typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STREAM } from '../../storage/keyspace/entry.ts';
import { STREAM_EVENT } from '../../storage/keyspace/key-events.ts';
import { MAX_GROUP_NAME_BYTES } from '../../storage/types/streams/stream-group.ts';
import type { Streams } from '../../storage/types/streams/stream-value.ts';
import { quoted, streamsOf } from './stream-arguments.ts';
import { effectConsumer } from './stream-effects.ts';

/** Looks up and holds the stream and the consumer group of the running command. */
export class GroupAccess {
  streams!: Streams;
  root: Handle = 0;
  /** The group, or 0 if it is absent. */
  group: Handle = 0;

  /** Looks up key argument `key` and the group named by argument `name`. Returns false after a WRONGTYPE reply. */
  open(ctx: CommandContext, args: Args, key: number, name: number, isWrite: boolean, reply: ReplyWriter): boolean {
    const isFit = isWrite ? typedWrite(ctx, key, TYPE_STREAM, reply) : typedRead(ctx, key, TYPE_STREAM, reply);
    if (isFit) this.openEntry(ctx, args, ctx.entry, name);
    return isFit;
  }

  /** Works like `open` for entry `h` of `ctx.ks`, which is a stream or 0. */
  openEntry(ctx: CommandContext, args: Args, h: Handle, name: number): void {
    this.streams = streamsOf(ctx);
    this.root = h === 0 ? 0 : ctx.ks.structure(h);
    this.group =
      this.root === 0
        ? 0
        : this.streams.groups.findGroup(this.streams.groupsOf(this.root), args.buf, args.starts[name], args.ends[name]);
  }

  /** Works like `open`, but the group must exist. Returns false after an error reply. */
  require(ctx: CommandContext, args: Args, key: number, name: number, isWrite: boolean, reply: ReplyWriter): boolean {
    if (!this.open(ctx, args, key, name, isWrite, reply)) return false;
    if (this.group !== 0) return true;
    return reply.reject(`NOGROUP No such key '${quoted(args, key)}' or consumer group '${quoted(args, name)}'`, false);
  }

  /** Returns the consumer named by argument `name`, or 0 if it is absent. */
  consumer(args: Args, name: number): Handle {
    return this.streams.groups.findConsumer(this.group, args.buf, args.starts[name], args.ends[name]);
  }

  /** Finds or creates the consumer whose name follows argument `groupName`, and updates its seen time. */
  openConsumer(ctx: CommandContext, args: Args, key: number, groupName: number): Handle {
    const { groups } = this.streams;
    const name = groupName + 1;
    const found = this.consumer(args, name);
    if (found !== 0) {
      groups.setSeenMs(found, ctx.usedMs);
      return found;
    }
    const made = groups.createConsumer(this.group, args.buf, args.starts[name], args.ends[name], ctx.usedMs);
    ctx.signalModified(key, STREAM_EVENT['xgroup-createconsumer']);
    effectConsumer(ctx, args, key, groupName, name);
    return made;
  }
}

/**
 * Returns the NOGROUP error message for a key that exists but has no such group. `key` and `name` are argument indexes.
 */
export function noGroupError(args: Args, key: number, name: number): string {
  return `NOGROUP No such consumer group '${quoted(args, name)}' for key name '${quoted(args, key)}'`;
}

/** Returns an error text if argument `index` is too long for the name of a group or consumer, or null. */
export function nameLengthError(args: Args, index: number): string | null {
  return args.length(index) > MAX_GROUP_NAME_BYTES ? 'ERR the group or consumer name is too long' : null;
}
