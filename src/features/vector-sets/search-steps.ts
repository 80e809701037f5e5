/**
 * Runs a search in steps, between which the latch is free (CommandSpec.steps). The key may be deleted or get another
 * set meanwhile, so each step looks it up again, and the handler uses the result only if it is about the set that the
 * key has then.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import { inOnePiece, NO_LATCH, type Steps } from '../../engine/api/command-steps.ts';
import { Pace } from '../vectors/pace.ts';
import { type OpenSet, openSet } from './set-access.ts';
import { type SearchRequest, SimilaritySearch } from './similarity-search.ts';
import { ROOT, TYPE_VECTOR_SET } from './vector-sets.ts';

const STEP_MICROS = 400;
/**
 * A search begins again when its key has another set. After this many beginnings the handler runs it in one piece, so
 * that it ends.
 */
const MAX_BEGINNINGS = 4;

/**
 * Reads the arguments of the running command. Returns null if there is nothing to search for. Throws a CommandError.
 */
export type RequestReader = (ctx: CommandContext, set: OpenSet) => SearchRequest | null;

interface Outcome {
  /** The set that was searched (VectorSets.identity). */
  readonly identity: number;
  /** Its ROOT.changes when the search began. */
  readonly changes: number;
  readonly found: SimilaritySearch | CommandError | null;
}

const identityOf = ({ sets, root }: OpenSet): number => sets.identity(root);
const changesOf = ({ sets, root }: OpenSet): number => sets.word(root, ROOT.changes);

/**
 * Returns the set of the command's key, or null. A step of a read records nothing, so it leaves an expired key to the
 * handler.
 */
function peekSet(ctx: CommandContext): OpenSet | null {
  const { args } = ctx;
  const ks = (ctx.ks = ctx.spaces[ctx.shardOfArg[1]]);
  const entry = ks.find(ctx.db, ctx.hashes[1], args.buf, args.starts[1], args.ends[1]);
  return entry === 0 || ctx.isExpired(ks, entry) || ks.typeOf(entry) !== TYPE_VECTOR_SET ? null : openSet(ctx, entry);
}

/**
 * Searches `first`, whose latch is held. `lookUp` returns the set in later steps. Returns null if that is another one.
 */
function* searchSet(
  ctx: CommandContext,
  first: OpenSet,
  lookUp: () => OpenSet | null,
  readRequest: RequestReader,
): Steps<Outcome | null> {
  const identity = identityOf(first);
  const changes = changesOf(first);
  try {
    const request = readRequest(ctx, first);
    if (request === null) return { identity, changes, found: null };
    const search = new SimilaritySearch(first, request, ctx.budget);
    // A step gives way to a thread that wants the latch. The next one does not, so that writes cannot starve it.
    let hasGivenWay = false;
    const givesWay = (): boolean => (hasGivenWay ||= ctx.isLatchSought?.() === true);
    const nextPace = (): Pace => {
      const pace = new Pace(STEP_MICROS, hasGivenWay ? null : givesWay);
      hasGivenWay = false;
      return pace;
    };
    for (let set: OpenSet | null = first; !search.searchStep(set, nextPace()); ) {
      yield ctx.shardOfArg[1];
      set = lookUp();
      if (set === null || identityOf(set) !== identity) return null;
    }
    while (!search.sortStep(STEP_MICROS)) yield NO_LATCH;
    return { identity, changes, found: search };
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return { identity, changes, found: error };
  }
}

/**
 * Runs the steps for the key in argument 1. Returns null if it has no set, or has got another one too often. A
 * CommandError is not thrown, but kept for `finishedSearch`.
 */
export function* searchSteps(ctx: CommandContext, readRequest: RequestReader): Steps<Outcome | null> {
  for (let beginnings = 0; beginnings < MAX_BEGINNINGS; beginnings++) {
    yield ctx.shardOfArg[1];
    const set = peekSet(ctx);
    if (set === null) return null;
    const outcome = yield* searchSet(ctx, set, () => peekSet(ctx), readRequest);
    if (outcome !== null) return outcome;
    ctx.budget.releaseTo(0);
  }
  return null;
}

/** Returns the result of the command's steps, unless there is none or it is out of date. */
function usableOutcome(ctx: CommandContext, set: OpenSet): Outcome | null {
  const outcome = ctx.stepsResult as Outcome | null | undefined;
  if (outcome?.identity !== identityOf(set) || outcome.found === null) return null;
  // A client with CLIENT TRACKING keeps the reply until the next change, so the reply must show all earlier ones.
  return outcome.changes === changesOf(set) || ctx.session!.tracking === null ? outcome : null;
}

/**
 * Returns the complete search of the running command in the set of its key. Without a result of the steps, as in
 * transactions, scripts and snapshots of connections, it searches now. Throws a CommandError.
 */
export function finishedSearch(
  ctx: CommandContext,
  set: OpenSet,
  readRequest: (ctx: CommandContext, set: OpenSet) => SearchRequest,
): SimilaritySearch {
  const { found } =
    usableOutcome(ctx, set) ??
    inOnePiece(
      ctx,
      searchSet(ctx, set, () => set, readRequest),
    )!;
  if (found instanceof CommandError) throw found;
  return found!;
}
