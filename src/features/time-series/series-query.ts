/**
 * Runs a query in steps (CommandSpec.steps). The steps write to a private reply buffer, and the handler takes that
 * reply under the command's latches, so it waits for durability like any other. Each series is read at one point in
 * time, but different series may be read at different times.
 */
import type { Budget } from '../../engine/api/budget.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import type { CommandSpec } from '../../engine/api/command-spec.ts';
import { NO_LATCH, type Steps } from '../../engine/api/command-steps.ts';
import type { Args } from '../../resp/args.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { GENERATION_BITS, PROCESS } from '../../storage/shard/shared-memory.ts';
import { NO_BUCKET } from './aggregate.ts';
import type { Sample } from './gorilla.ts';
import type { RangeQuery } from './range-query.ts';
import { mustPause, type Rows } from './range-rows.ts';
import { findSeries, findSource, type Series, shardOfName } from './series-access.ts';

const FIRST_REPLY_BYTES = 1024;
/** The work of writing one number of a reply, and the bytes that are reserved for it. */
const WORK_PER_NUMBER = 48;
const BYTES_PER_NUMBER = 16;

/** The state of one query. `ctx` is valid only within a step, because other commands use it in between. */
export interface QueryCall {
  readonly ctx: CommandContext;
  readonly args: Args;
  readonly budget: Budget;
  readonly reply: ReplyWriter;
}

/** Writes its reply in steps. Throws a CommandError for an error reply. */
export type Query = (call: QueryCall) => Steps;

/** A series, and for LATEST the open bucket of its rule, if that is newer than its samples. */
export interface OpenSeries extends Series {
  readonly latest: Sample | null;
}

interface Outcome {
  /** Null once the handler has taken the reply. The handler runs again if it needs an exclusive latch. */
  reply: ReplyWriter | CommandError | null;
  /** The state generation at the first step. A later one means that the steps may have seen discarded writes. */
  readonly generation: number;
}

const generationOf = ({ process }: CommandContext): number => process[PROCESS.state] & GENERATION_BITS;

function* stepsOf(query: Query, ctx: CommandContext, args: Args): Steps<Outcome> {
  const { budget } = ctx;
  const generation = generationOf(ctx);
  const reply = new ReplyWriter(FIRST_REPLY_BYTES);
  reply.resp = ctx.session!.resp;
  reply.max = budget.maxReplyBytes;
  try {
    yield* query({ ctx, args, budget, reply });
    return { reply, generation };
  } catch (error) {
    if (error instanceof CommandError) return { reply: error, generation };
    throw error;
  }
}

/**
 * Returns the CommandSpec fields that run a query. `check` runs first in the handler, and may throw a CommandError. In
 * EXEC and scripts the whole query is one step, with one work limit.
 */
export function queryHandlers(
  query: Query,
  check: (ctx: CommandContext, args: Args) => void,
): Pick<CommandSpec, 'steps' | 'run' | 'runsOnClientThread'> {
  return {
    runsOnClientThread: true,
    steps: (ctx, args) => stepsOf(query, ctx, args),
    run(ctx, args, reply, { stepsResult }) {
      check(ctx, args);
      const outcome = stepsResult as Outcome | undefined;
      const written = outcome?.generation === generationOf(ctx) ? outcome.reply : null;
      if (written === null) for (const _ of query({ ctx, args, budget: ctx.budget, reply }));
      else if (written instanceof CommandError) throw written;
      else if (written.isTruncated) reply.truncate(written.pos);
      else {
        outcome!.reply = null;
        reply.adopt(written);
      }
    },
  };
}

/**
 * Returns the open bucket of the rule that writes to the series `key`, or null. The latch of `sourceKey` must be held.
 */
function openBucketOf(ctx: CommandContext, sourceKey: string, key: string): Sample | null {
  const source = findSource(ctx, sourceKey, key);
  if (source === null || source.rule.openStart === NO_BUCKET) return null;
  const { rule } = source;
  return { timestamp: rule.openStart, value: source.store.links.stateOf(rule).open.result(rule.aggregator) };
}

/**
 * Finds a series, and returns with its latch held. With `isLatest`, the source is read first, so that a bucket that
 * closes in between is still reported.
 */
export function* openSeries(ctx: CommandContext, key: string, isLatest: boolean): Steps<OpenSeries | null> {
  const shard = shardOfName(ctx, key);
  yield shard;
  let series = findSeries(ctx, key);
  const sourceKey = isLatest ? (series?.store.links.sourceOf(series.root) ?? null) : null;
  if (sourceKey === null) return series && { ...series, latest: null };
  yield shardOfName(ctx, sourceKey);
  const latest = openBucketOf(ctx, sourceKey, key);
  yield shard;
  series = findSeries(ctx, key);
  if (series === null) return null;
  const { store, root } = series;
  const isNewer = latest !== null && latest.timestamp > store.lastTimestamp(root);
  return { ...series, latest: isNewer && store.links.sourceOf(root) === sourceKey ? latest : null };
}

/** Writes the value of a sample: a double in RESP3, and in RESP2 a simple string in Redis's notation. */
function writeValue(reply: ReplyWriter, value: number): void {
  if (reply.resp === 3) return reply.double(value);
  const size = Math.abs(value);
  if (size === 0) reply.simple(1 / value < 0 ? '-0' : '0');
  else if (size >= 1 && size < 1e16) reply.simple(String(value));
  else reply.simple(value.toExponential().replace(/e\+?/, 'E'));
}

/** Writes the newest sample of a series, or an empty array. */
export function writeLastSample(reply: ReplyWriter, { store, root, latest }: OpenSeries): void {
  if (latest === null && store.count(root) === 0) return reply.emptyArray();
  reply.array(2);
  reply.integer(latest?.timestamp ?? store.lastTimestamp(root));
  writeValue(reply, latest?.value ?? store.lastValue(root));
}

/** Writes the first COUNT rows in the query's direction. With `isNested`, the values of a row are an array. */
export function* writeRows({ reply, budget }: QueryCall, rows: Rows, query: RangeQuery, isNested = false): Steps {
  const { width, numbers } = rows;
  const count = Math.min(rows.count, query.count);
  // Reserve the space at once, because doubling a large buffer would be a long step.
  const bytes = Math.min(count * (1 + width) * BYTES_PER_NUMBER, reply.max - reply.pos);
  budget.hold(Math.max(bytes, 0));
  reply.reserve(bytes);
  reply.array(count);
  for (let i = 0; i < count && !reply.isTruncated; i++) {
    const at = (query.isReverse ? rows.count - 1 - i : i) * (1 + width);
    reply.array(isNested ? 2 : 1 + width);
    reply.integer(numbers[at]);
    if (isNested) reply.array(width);
    for (let value = 1; value <= width; value++) writeValue(reply, numbers[at + value]);
    if (mustPause(budget, WORK_PER_NUMBER * (1 + width))) yield NO_LATCH;
  }
  rows.release();
}
