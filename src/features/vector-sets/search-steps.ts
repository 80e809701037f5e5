/**
 * Runs a search in steps, and releases the latch between them (CommandSpec.steps). The key may be deleted or
 * overwritten meanwhile, so each step looks the key up again, and the handler uses the result only if the key still
 * contains the set that was searched.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import { NO_LATCH, type Prepared, runToCompletion, type Steps } from '../../engine/api/command-steps.ts';
import { TimeSlice } from '../vectors/time-slice.ts';
import { type OpenSet, openSet } from './set-access.ts';
import { type SearchRequest, SimilaritySearch } from './similarity-search.ts';
import { ROOT, TYPE_VECTOR_SET } from './vector-sets.ts';

const STEP_MICROS = 400;
/**
 * A search restarts when its key has been overwritten with another set. After this many attempts the handler runs the
 * search without releasing the latch, which guarantees termination.
 */
const MAX_ATTEMPTS = 4;

/**
 * Parses the arguments of the running command. Returns null if no search is needed. Throws a CommandError for invalid
 * arguments.
 */
export type RequestReader = (ctx: CommandContext, set: OpenSet) => SearchRequest | null;

interface Outcome {
  /** The set that was searched (VectorSets.identity). */
  readonly identity: number;
  /** The set's ROOT.changes when the search began. */
  readonly changes: number;
  readonly found: SimilaritySearch | CommandError | null;
}

const identityOf = ({ sets, root }: OpenSet): number => sets.identity(root);
const changesOf = ({ sets, root }: OpenSet): number => sets.arena.word(root, ROOT.changes);

/**
 * Returns the vector set at the command's key, or null. A step of a read command must not write records, so an expired
 * key is treated as missing and the handler deletes it.
 */
export function peekSet(ctx: CommandContext): OpenSet | null {
  const { args } = ctx;
  const ks = (ctx.ks = ctx.spaces[ctx.shardOfArg[1]]);
  const entry = ks.find(ctx.db, ctx.hashes[1], args.buf, args.starts[1], args.ends[1]);
  return entry === 0 || ctx.isExpired(ks, entry) || ks.typeOf(entry) !== TYPE_VECTOR_SET ? null : openSet(ctx, entry);
}

/**
 * Searches the set `first`, whose latch is held. Later steps get the set from `lookUp`. Returns null if the key no
 * longer contains the same set.
 */
function* searchSet(
  ctx: CommandContext,
  first: OpenSet,
  lookUp: () => OpenSet | null,
  readRequest: RequestReader,
  isLatchContended: () => boolean,
): Steps<Outcome | null> {
  const identity = identityOf(first);
  const changes = changesOf(first);
  try {
    const request = readRequest(ctx, first);
    if (request === null) return { identity, changes, found: null };
    const search = new SimilaritySearch(first, request, ctx.budget);
    // A step ends early when another thread wants the latch. The following step does not, so that writes cannot starve
    // the search.
    let hasGivenWay = false;
    const givesWay = (): boolean => (hasGivenWay ||= isLatchContended());
    const nextTimeSlice = (): TimeSlice => {
      const timeSlice = new TimeSlice(STEP_MICROS, hasGivenWay ? null : givesWay);
      hasGivenWay = false;
      return timeSlice;
    };
    for (let set: OpenSet | null = first; !search.searchStep(set, nextTimeSlice());) {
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
 * Runs the search steps for the key in argument 1. Returns null if the key contains no vector set, or was overwritten
 * too often. A CommandError is not thrown, but stored in the outcome for `finishedSearch`.
 */
export function* searchSteps(
  ctx: CommandContext,
  isLatchContended: () => boolean,
  readRequest: RequestReader,
): Steps<Outcome | null> {
  for (let attempts = 0; attempts < MAX_ATTEMPTS; attempts++) {
    yield ctx.shardOfArg[1];
    const set = peekSet(ctx);
    if (set === null) return null;
    const outcome = yield* searchSet(ctx, set, () => peekSet(ctx), readRequest, isLatchContended);
    if (outcome !== null) return outcome;
    ctx.budget.releaseTo(0);
  }
  return null;
}

/** Returns the result of the command's steps, or null if there is no result or the result is out of date. */
function usableOutcome(ctx: CommandContext, set: OpenSet, { stepsResult }: Prepared): Outcome | null {
  const outcome = stepsResult as Outcome | null | undefined;
  if (outcome?.identity !== identityOf(set) || outcome.found === null) return null;
  // A client with CLIENT TRACKING caches the reply until the next invalidation, so the reply must reflect all earlier
  // changes.
  return outcome.changes === changesOf(set) || ctx.session!.tracking === null ? outcome : null;
}

/**
 * Returns the completed search of the running command in `set`. If the steps left no usable result, as in transactions,
 * scripts and CLIENT SNAPSHOT, runs the whole search now. Throws a CommandError.
 */
export function finishedSearch(
  ctx: CommandContext,
  set: OpenSet,
  readRequest: (ctx: CommandContext, set: OpenSet) => SearchRequest,
  prepared: Prepared,
): SimilaritySearch {
  const { found } =
    usableOutcome(ctx, set, prepared) ??
    runToCompletion(
      ctx,
      searchSet(
        ctx,
        set,
        () => set,
        readRequest,
        () => false,
      ),
    )!;
  if (found instanceof CommandError) throw found;
  return found!;
}
