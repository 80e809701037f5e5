/**
 * Splits the cross-shard MSET, DEL and UNLINK of a sorted batch into *parts*, one for each shard, so that they run like
 * single-key commands. The batch's list of commands gets an entry for each part, followed by an entry for the whole
 * command, which is completed after the last of its parts, whichever that is:
 *
 *   pipeline   SET a   MSET b c               GET d
 *   entries    SET a   part b, part c, whole  GET d
 *
 * The journals get the parts, each in its own shard. The reply, the statistics and the replication stream get the whole
 * command. Tickets make the parts atomic for clients, and the batch's epoch makes them atomic for recovery.
 *
 * Invariant: once a part has run, the other parts must succeed. So a batch is split only while memory is ample
 *            (`WriteReservation.admitsParts`), and a part that fails all the same ends the process
 *            (rule "half a change ends the process").
 */

import { Args } from '../../../resp/args.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { Command } from '../../api/command.ts';
import type { ShardRouter } from '../admit/shard-router.ts';
import type { PipelineReader } from './pipeline-reader.ts';

/** The maximum number of entries of a sorted batch. */
export const MAX_ENTRIES = THRESHOLDS.pipelineCommands + THRESHOLDS.savedArguments;

/** What the parts of one command have done so far. */
export interface WholeCommand {
  /** The index of the command's own entry. */
  entry: number;
  parts: number;
  partsLeft: number;
  /** The sum of `ctx.dirty`. */
  changes: number;
  hasWritten: boolean;
  /** The duration in ms, or NaN if the call is not timed. */
  ms: number;
}

/** Returns true if a routed command may be split into parts. */
export function isSplittable({ spec }: Command, { count, frameStart }: Args): boolean {
  return spec.replyToParts !== undefined && frameStart >= 0 && (count - 1) % spec.argumentsPerKey! === 0;
}

/** The entries of one sorted batch at a time. The first entry has the same index as the first command. */
export class CommandParts {
  readonly commands: (Command | null)[] = new Array(MAX_ENTRIES).fill(null);
  /** The arguments of each entry. For a part, they are the arguments of the whole command. */
  readonly args: Args[] = new Array(MAX_ENTRIES).fill(null);
  /** The shard of each entry, or SEVERAL_SHARDS for a whole command. */
  readonly shards = new Int32Array(MAX_ENTRIES);
  /** For each part: its command. Null for the other entries. */
  readonly wholes: (WholeCommand | null)[] = new Array(MAX_ENTRIES).fill(null);
  /** For each entry: the index of its command in the pipeline. */
  readonly indexes = new Int32Array(MAX_ENTRIES);
  /** By the index of the command in the pipeline. */
  private readonly pool: WholeCommand[] = [];
  private readonly part = new Args(THRESHOLDS.savedArguments);
  private readonly router: ShardRouter;

  constructor(router: ShardRouter) {
    this.router = router;
  }

  /** Lists the entries for the commands [from, end) of the pipeline. Returns the index after the last entry. */
  split({ commands, args }: PipelineReader, from: number, end: number): number {
    let entry = from;
    for (let i = from; i < end; i++) {
      if (args[i].keyShard < 0) entry = this.addParts(entry, i, commands[i]!, args[i]);
      this.set(entry++, i, commands[i]!, args[i], args[i].keyShard, null);
    }
    return entry;
  }

  private addParts(entry: number, index: number, command: Command, args: Args): number {
    const { router } = this;
    const whole = (this.pool[index] ??= { entry, parts: 0, partsLeft: 0, changes: 0, hasWritten: false, ms: 0 });
    whole.parts = whole.partsLeft = router.savedShardCount(args);
    whole.entry = entry + whole.parts;
    whole.changes = 0;
    whole.hasWritten = false;
    for (let i = 0; i < whole.parts; i++) this.set(entry++, index, command, args, router.savedShard(args, i), whole);
    return entry;
  }

  private set(entry: number, index: number, command: Command, args: Args, shard: number, whole: WholeCommand | null) {
    this.indexes[entry] = index;
    this.commands[entry] = command;
    this.args[entry] = args;
    this.shards[entry] = shard;
    this.wholes[entry] = whole;
  }

  /** Routes a part, and returns its arguments: the command's name, and the keys of its shard with their values. */
  route(entry: number): Args {
    const step = this.commands[entry]!.spec.argumentsPerKey!;
    this.router.restorePart(this.args[entry], step, this.shards[entry], this.part);
    return this.part;
  }

  /** See Args.dropLongBuffer. */
  dropLongBuffer(): void {
    this.part.dropLongBuffer();
  }
}
