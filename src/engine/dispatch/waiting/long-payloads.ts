/**
 * A command with a long payload, such as RESTORE, waits while its value is built, one step per attempt
 * (src/storage/keyspace/rdb/payload-build.ts).
 */
import {
  type CleanupSteps,
  type DeferredCleanup,
  latchFor,
} from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import type { Latch } from '../../../../native-free-shm/sync/latch.ts';
import type { Args } from '../../../resp/args.ts';
import { LONG_PAYLOAD_BYTES, PayloadBuild } from '../../../storage/keyspace/rdb/payload-build.ts';
import { hasPayloadForm } from '../../../storage/keyspace/rdb/rdb-payload.ts';
import type { Command } from '../../api/command.ts';
import { BUSY, DONE, type ExecutionResult, GATE } from '../../api/session/verdict.ts';
import type { Executor } from '../executor.ts';

/** Returns true if the command has a payload of the right form that is long enough to be built in steps. */
export function hasLongPayload({ payloadArg, spec }: Command, args: Args): boolean {
  if (payloadArg === 0 || args.length(payloadArg) <= LONG_PAYLOAD_BYTES) return false;
  return spec.payloadSource !== undefined || hasPayloadForm(args.buf, args.starts[payloadArg], args.ends[payloadArg]);
}

/** Starts to build the value of the payload. The command must be routed and own its arguments. */
export function beginBuild({ ctx }: Executor, { payloadArg, spec }: Command, args: Args): PayloadBuild {
  const shard = ctx.commandShards.ids[0];
  const payload = args.buf.subarray(args.starts[payloadArg], args.ends[payloadArg]);
  const ks = ctx.spaces[shard];
  const source = spec.payloadSource?.(args);
  const build = new PayloadBuild(ks, payload, (start, end) => ctx.records.prepare(shard, start, end), source);
  build.reader.allowsRepeatedFields = ctx.isRecord;
  return build;
}

/**
 * Builds the value in steps, each under the latch of its shard, so that other clients need not wait for the whole
 * build. Calls `shouldContinue` after each step. Returns DONE, BUSY (this thread will be woken), or GATE if
 * `shouldContinue` returned false.
 */
export function continueBuild(
  executor: Executor,
  build: PayloadBuild,
  priority: boolean,
  shouldContinue: () => boolean,
): ExecutionResult {
  for (; !build.isDone; priority = false) {
    if (!executor.latching.acquireWaiting(executor.only(build.ks.shard), priority)) return BUSY;
    try {
      build.step();
    } catch (error) {
      executor.poison(error);
    }
    executor.latched.release();
    if (!shouldContinue()) return GATE;
  }
  return DONE;
}

/**
 * Schedules freeing the built value if it was not stored in a key, because the command was rejected or its client
 * disconnected.
 */
export function endBuild({ latched }: Executor, build: PayloadBuild | null, cleanup: DeferredCleanup): void {
  if (build?.hasValue) cleanup.addDuringOperation(dropBuild(build, latched.latches[build.ks.shard]));
}

function* dropBuild(build: PayloadBuild, latch: Latch): CleanupSteps {
  while (!latchFor(latch)) yield false;
  build.drop();
  latch.release();
}
