/**
 * How a command that reads an index runs. It is a generator that writes a private reply, in steps (CommandSpec.steps).
 * The handler then copies that reply under all latches, so it leaves when that of DBSIZE would: after the journals, and
 * with Raft after the proof of a read.
 */

import type { Budget } from '../../engine/api/budget.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import type { CommandSettings } from '../../engine/api/command-settings.ts';
import { type CommandSpec, replyingErrors } from '../../engine/api/command-spec.ts';
import { NO_LATCH, resultOfSteps, type Steps } from '../../engine/api/command-steps.ts';
import type { Args } from '../../resp/args.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { catalogOf } from './definitions/catalog.ts';
import type { IndexDefinition } from './definitions/schema.ts';
import { checkRights } from './index-rights.ts';
import { SearchError, shown } from './search-error.ts';
import { textsOf, Words } from './words.ts';

export { NO_LATCH, type Steps } from '../../engine/api/command-steps.ts';

/** A query begins again at most this often because its index was replaced. */
const MAX_ATTEMPTS = 8;
const REPLACED = 'TRYAGAIN The data of the index was replaced during the query';

/** Thrown by a step that finds another index than the steps before it. */
export class IndexReplaced extends Error {}

/** The state of one such command, which lasts over all its steps. */
export class SearchCall {
  readonly ctx: CommandContext;
  readonly budget: Budget;
  /** The arguments behind the name of the index. */
  readonly words: Words;
  readonly index: IndexDefinition;
  /** See CatalogEntry. */
  readonly id: number;
  readonly reply = new ReplyWriter(1024);
  /** The serial number of the part that the call has seen in each shard. */
  readonly serials: number[] = [];
  /** KeyIndex.resets of each shard, from the moment when the call first used it. */
  readonly resets: number[] = [];
  readonly uptimeMs: () => number;
  /**
   * The time that counts for TIMEOUT: that of the call's own work, without waits for latches and for the build of the
   * index.
   */
  spentMs = 0;

  constructor(ctx: CommandContext, words: Words, index: IndexDefinition, id: number, uptimeMs: () => number) {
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
   * Runs work within one step whose time counts. Throws SearchError, also in the midst of it, after the timeout, which
   * is 0 for none.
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

  /** Releases the latch, and runs steps that need none. Their time counts as that of `timed` does. */
  *timedSteps<Result>(timeoutMs: number, steps: Steps<Result>): Steps<Result> {
    for (;;) {
      yield NO_LATCH;
      const step = this.timed(timeoutMs, () => steps.next());
      if (step.done === true) return step.value;
    }
  }

  /**
   * False if a flush, a swap or a load has replaced keys that the call has read. With Raft they may never have been
   * committed.
   */
  get isCurrent(): boolean {
    return this.resets.every((resets, shard) => this.ctx.spaces[shard].index!.resets === resets);
  }
}

export type QueryCommand = (call: SearchCall) => Steps;

/** Throws SearchError unless this node can answer for all keys. */
export function checkAllShards(ctx: CommandContext): void {
  if (ctx.splitsBySlot) throw new SearchError('ERR search is not supported in cluster mode');
  if (!ctx.spaces.every(({ shard }) => ctx.mayUse(shard)))
    throw new SearchError('ERR search needs one node that serves all regions');
}

/**
 * Returns the parts of a spec that run a query command. `unknown` returns its error for the name of an index that does
 * not exist.
 */
export function queryHandlers(
  query: QueryCommand,
  unknown: (name: string) => string,
): Pick<CommandSpec, 'steps' | 'run' | 'runInView'> {
  return {
    steps: (ctx, args) => querySteps(ctx, args, ctx.session!.resp, query, unknown),
    run: replyingErrors((ctx, args, reply) => {
      checkAllShards(ctx);
      // A script has its own version of RESP, which only this writer knows.
      const call = resultOfSteps(ctx, () => querySteps(ctx, args, reply.resp, query, unknown));
      if (typeof call === 'string') reply.error(call);
      else if (call instanceof CommandError) call.writeTo(reply);
      else if (!call.isCurrent) reply.error(REPLACED);
      else if (call.reply.isCut) reply.cut(call.reply.pos);
      else reply.raw(call.reply.buf, 0, call.reply.pos);
    }),
    runInView: (_ctx, _args, reply) => reply.error('SNAPSHOT A connection with a snapshot cannot read an index'),
  };
}

/** Returns the call with its reply, or an error. */
function* querySteps(
  ctx: CommandContext,
  args: Args,
  resp: 2 | 3,
  query: QueryCommand,
  unknown: (name: string) => string,
): Steps<SearchCall | CommandError | string> {
  // The context serves other clients between the steps.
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
      const call = new SearchCall(ctx, new Words(texts, 2), entry.index, entry.id, () => server.uptimeMs());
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
