/**
 * Runs the commands that read an index. Such a command is a generator that runs in steps (CommandSpec.steps) and writes
 * to a private reply buffer. The handler then copies that reply while holding all latches, so the reply is released
 * under the same conditions as a DBSIZE reply: once the journals are as durable as required and, with Raft, once the
 * read has been confirmed.
 */

import type { Budget } from '../../engine/api/budget.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import type { CommandSettings } from '../../engine/api/command-settings.ts';
import { type CommandSpec, replyingErrors } from '../../engine/api/command-spec.ts';
import { NO_LATCH, resultOfSteps, type Steps } from '../../engine/api/command-steps.ts';
import type { Args } from '../../resp/args.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { ArgumentCursor, textsOf } from './argument-cursor.ts';
import { catalogOf } from './definitions/catalog.ts';
import type { IndexDefinition } from './definitions/schema.ts';
import { checkRights } from './index-rights.ts';
import { SearchError, shown } from './search-error.ts';

export { NO_LATCH, type Steps } from '../../engine/api/command-steps.ts';

/** The maximum number of attempts of a query whose index data is replaced while it runs. */
const MAX_ATTEMPTS = 8;
const REPLACED = 'TRYAGAIN The data of the index was replaced during the query';

/** Thrown when a step finds that the index was replaced since an earlier step. The query then restarts. */
export class IndexReplaced extends Error {}

/** The state of one index-reading command, kept across all its steps. */
export class SearchCall {
  readonly ctx: CommandContext;
  readonly budget: Budget;
  /** The arguments after the index name. */
  readonly words: ArgumentCursor;
  readonly index: IndexDefinition;
  /** The id of the index definition (CatalogEntry.id). */
  readonly id: number;
  readonly reply = new ReplyWriter(1024);
  /** Per shard, the serial number of the index partition that this call has used. */
  readonly serials: number[] = [];
  /** Per shard, the value of KeyIndex.resets when this call first used the shard. */
  readonly resets: number[] = [];
  readonly uptimeMs: () => number;
  /** The time that counts towards TIMEOUT: the call's own work, excluding waits for latches and for the index build. */
  spentMs = 0;

  constructor(ctx: CommandContext, words: ArgumentCursor, index: IndexDefinition, id: number, uptimeMs: () => number) {
    this.ctx = ctx;
    this.budget = ctx.budget;
    this.words = words;
    this.index = index;
    this.id = id;
    this.uptimeMs = uptimeMs;
  }

  get settings(): CommandSettings {
    return this.ctx.settings;
  }

  /**
   * Runs `work` synchronously and adds its duration to `spentMs`. Throws SearchError, before or during the work, once
   * `timeoutMs` is exceeded. A `timeoutMs` of 0 means no limit.
   */
  timed<Result>(timeoutMs: number, work: () => Result): Result {
    const beganMs = this.uptimeMs();
    const check = (spentMs: number): void => {
      if (timeoutMs !== 0 && spentMs > timeoutMs) throw new SearchError('Timeout limit was reached');
    };
    check(this.spentMs);
    this.budget.watch = () => check(this.spentMs + this.uptimeMs() - beganMs);
    try {
      return work();
    } finally {
      this.budget.watch = null;
      this.spentMs += this.uptimeMs() - beganMs;
    }
  }

  /** Releases the latch and runs steps that need no latch. Each step counts towards the timeout, as in `timed`. */
  *timedSteps<Result>(timeoutMs: number, steps: Steps<Result>): Steps<Result> {
    for (;;) {
      yield NO_LATCH;
      const step = this.timed(timeoutMs, () => steps.next());
      if (step.done === true) return step.value;
    }
  }

  /**
   * False if a flush, a database swap, a load or a rollback has replaced keys that this call has read. Those keys may
   * never have been committed.
   */
  get isCurrent(): boolean {
    return this.resets.every((resets, shard) => this.ctx.spaces[shard].index!.resets === resets);
  }
}

export type QueryCommand = (call: SearchCall) => Steps;

/**
 * Throws SearchError unless this node serves all keys: not in cluster mode, and with Raft only if it serves every
 * region.
 */
export function checkAllShards(ctx: CommandContext): void {
  if (ctx.splitsBySlot) throw new SearchError('ERR search is not supported in cluster mode');
  if (!ctx.spaces.every(({ shard }) => ctx.mayUse(shard)))
    throw new SearchError('ERR search needs one node that serves all regions');
}

/**
 * Returns the CommandSpec fields that run `query`. `unknown` builds the error message for an index name that does not
 * exist.
 */
export function queryHandlers(
  query: QueryCommand,
  unknown: (name: string) => string,
): Pick<CommandSpec, 'steps' | 'run' | 'runInView'> {
  return {
    steps: (ctx, args) => querySteps(ctx, args, ctx.session!.resp, query, unknown),
    run: replyingErrors((ctx, args, reply, prepared) => {
      checkAllShards(ctx);
      // Take the RESP version from `reply`, because a script's version can differ from the session's.
      const call = resultOfSteps(ctx, prepared, () => querySteps(ctx, args, reply.resp, query, unknown));
      if (typeof call === 'string') reply.error(call);
      else if (call instanceof CommandError) call.writeTo(reply);
      else if (!call.isCurrent) reply.error(REPLACED);
      else if (call.reply.isTruncated) reply.truncate(call.reply.pos);
      else reply.raw(call.reply.buf, 0, call.reply.pos);
    }),
    runInView: (_ctx, _args, reply) => reply.error('SNAPSHOT A connection with a snapshot cannot read an index'),
  };
}

/** Runs the query, restarting it if its index is replaced. Returns the call, which contains the reply, or an error. */
function* querySteps(
  ctx: CommandContext,
  args: Args,
  resp: 2 | 3,
  query: QueryCommand,
  unknown: (name: string) => string,
): Steps<SearchCall | CommandError | string> {
  // Capture these now, because `ctx` is reused for other clients between steps.
  const { db, budget } = ctx;
  const session = ctx.session!;
  const { server } = session;
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    budget.releaseTo(0);
    try {
      const texts = textsOf(args, budget);
      const entry = db === 0 ? catalogOf(ctx.scripting!.store).find(texts[1]) : undefined;
      if (entry === undefined) return unknown(shown(texts[1]));
      checkRights(session, args, entry.index);
      const call = new SearchCall(ctx, new ArgumentCursor(texts, 2), entry.index, entry.id, () => server.uptimeMs());
      call.reply.resp = resp;
      call.reply.max = budget.maxReplyBytes;
      yield* query(call);
      if (call.isCurrent) return call;
    } catch (error) {
      if (error instanceof CommandError) return error;
      if (!(error instanceof IndexReplaced)) throw error;
    }
  }
  return REPLACED;
}
