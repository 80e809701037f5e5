/**
 * FT.SUGADD, FT.SUGDEL, FT.SUGGET and FT.SUGLEN. They operate on a key and use no index, so they also work in cluster
 * mode. The writes are deterministic, so each command is journaled unchanged.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { CommandError } from '../../../engine/api/command-error.ts';
import { type CommandSpec, replyingErrors } from '../../../engine/api/command-spec.ts';
import { type Prepared, runToCompletion, type Steps } from '../../../engine/api/command-steps.ts';
import { ERR } from '../../../engine/api/errors.ts';
import {
  commandFamily,
  double,
  integer,
  keyArgument,
  oneKey,
  option,
  optionalToken,
  text,
} from '../../../engine/api/spec-parts.ts';
import type { Args } from '../../../resp/args.ts';
import { parseFloatStrict, parseLong } from '../../../resp/numbers.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { NO_EXPIRY } from '../../../storage/keyspace/entry.ts';
import { EVENT_CLASS, GENERIC_EVENT, keyEvents } from '../../../storage/keyspace/key-events.ts';
import { redisNamesOf } from '../definitions/redis-records.ts';
import { SearchError } from '../search-error.ts';
import { type Completion, type CompletionRequest, CompletionSearch } from './completions.ts';
import {
  MAX_PAYLOAD_BYTES,
  MAX_TEXT_BYTES,
  memberOf,
  suggestionOf,
  suggestionStoreOf,
  TYPE_SUGGESTIONS,
} from './suggestion-store.ts';

declare module '../../../engine/api/spec/spec.ts' {
  interface FeatureCommandGroups {
    suggestion: true;
  }
}

const EVENT = keyEvents(EVENT_CLASS.module, ['ft.sugadd', 'ft.sugdel'] as const);
/** Extra memory to reserve for a new key's entry and for growth of the keyspace's hash table. */
const SLACK_BYTES = 1 << 20;
const DEFAULT_COMPLETIONS = 5;
const NO_PAYLOAD = Buffer.alloc(0);

/** Returns the root of an entry that was just looked up, or 0 for entry 0. Throws WRONGTYPE. */
function rootOf({ ks }: CommandContext, entry: Handle): Handle {
  if (entry !== 0 && ks.typeOf(entry) !== TYPE_SUGGESTIONS) throw new SearchError(ERR.WRONGTYPE);
  return entry && ks.structure(entry);
}

/** Returns argument 2, or null if it is too long for a suggestion or contains a NUL byte. */
function textArgument(args: Args): string | null {
  const given = args.length(2) > MAX_TEXT_BYTES ? null : args.text(2);
  return given?.includes('\0') === false ? given : null;
}

function readAddition(args: Args): { score: number; increments: boolean; payload: Buffer } {
  const score = Math.fround(parseFloatStrict(args.buf, args.starts[3], args.ends[3]));
  if (Number.isNaN(score)) throw new SearchError('ERR invalid score');
  let increments = false;
  let payload: Buffer = NO_PAYLOAD;
  for (let arg = 4; arg < args.count; arg++) {
    if (args.equalsIgnoreCase(arg, 'incr')) increments = true;
    else if (args.equalsIgnoreCase(arg, 'payload') && ++arg < args.count)
      payload = args.buf.subarray(args.starts[arg], args.ends[arg]);
    else throw new SearchError(ERR.SYNTAX);
  }
  if (payload.length > MAX_PAYLOAD_BYTES)
    throw new SearchError(`ERR a payload can have at most ${MAX_PAYLOAD_BYTES} bytes`);
  return { score, increments, payload };
}

function ftSugadd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const { score, increments, payload } = readAddition(args);
  const entry = ctx.findWrite(1);
  const { ks } = ctx;
  const dictionaries = suggestionStoreOf(ks);
  let root = rootOf(ctx, entry);
  const given = textArgument(args);
  // A Redis master silently ignores an overlong suggestion but still propagates the command, so a record must not fail.
  if (given === null && ctx.isRecord) return reply.integer(root && dictionaries.count(root));
  if (given === null)
    throw new SearchError(`ERR a suggestion can have at most ${MAX_TEXT_BYTES} bytes, and no NUL byte`);
  const old = root && dictionaries.find(root, given);
  const base = old !== 0 ? suggestionOf(dictionaries.member(old)) : { score: 0, payload: NO_PAYLOAD };
  const newScore = (increments ? base.score : 0) + score;
  if (Number.isNaN(newScore)) throw new SearchError('ERR resulting score is not a number (NaN)');
  const member = memberOf({ text: given, score: newScore, payload: payload.length > 0 ? payload : base.payload });
  if (!ctx.reserve(dictionaries.growthBytes(root, member) + args.length(1) + SLACK_BYTES))
    throw new SearchError(ERR.OOM);

  root ||= dictionaries.index.create();
  if (old !== 0) dictionaries.index.remove(root, old);
  dictionaries.add(root, member);
  const { buf, starts, ends } = args;
  if (entry !== 0) ks.setStructure(ctx.db, entry, root, 0);
  else ks.createStructure(ctx.db, ctx.hashOf(1), buf, starts[1], ends[1], TYPE_SUGGESTIONS, root, 0, NO_EXPIRY, 0);
  ctx.signalModified(1, EVENT['ft.sugadd']);
  reply.integer(dictionaries.count(root));
}

function ftSugdel(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const entry = ctx.findWrite(1);
  const root = rootOf(ctx, entry);
  const dictionaries = suggestionStoreOf(ctx.ks);
  const given = textArgument(args);
  const old = root === 0 || given === null ? 0 : dictionaries.find(root, given);
  if (old === 0) return reply.integer(0);
  dictionaries.index.remove(root, old);
  ctx.signalModified(1, EVENT['ft.sugdel']);
  if (dictionaries.count(root) > 0) ctx.ks.setStructure(ctx.db, entry, root, 0);
  else {
    ctx.ks.remove(ctx.db, entry);
    ctx.signalModified(1, GENERIC_EVENT.del, 0);
  }
  reply.integer(1);
}

function readOptions(args: Args): { isFuzzy: boolean; withScores: boolean; withPayloads: boolean; max: number } {
  const options = { isFuzzy: false, withScores: false, withPayloads: false, max: DEFAULT_COMPLETIONS };
  for (let arg = 3; arg < args.count; arg++) {
    if (args.equalsIgnoreCase(arg, 'fuzzy')) options.isFuzzy = true;
    else if (args.equalsIgnoreCase(arg, 'withscores')) options.withScores = true;
    else if (args.equalsIgnoreCase(arg, 'withpayloads')) options.withPayloads = true;
    else if (args.equalsIgnoreCase(arg, 'max') && ++arg < args.count)
      options.max = parseLong(args.buf, args.starts[arg], args.ends[arg]);
    else throw new SearchError(ERR.SYNTAX);
    if (!(options.max >= 1)) throw new SearchError('ERR MAX must be a positive integer');
  }
  return options;
}

/**
 * Returns the root of the key's dictionary, or 0 if the key is missing, expired or of another type. A read step cannot
 * write to the journal, so it leaves deleting an expired key to the handler.
 */
function peekRoot(ctx: CommandContext): Handle {
  const { buf, starts, ends } = ctx.args;
  const ks = ctx.spaces[ctx.shardOfArg[1]];
  const entry = ks.find(ctx.db, ctx.hashes[1], buf, starts[1], ends[1]);
  return entry === 0 || ctx.isExpired(ks, entry) || ks.typeOf(entry) !== TYPE_SUGGESTIONS ? 0 : ks.structure(entry);
}

/**
 * Runs the search of FT.SUGGET in steps. Returns the finished search, an error for the handler to reply with, or null
 * if the handler must search itself.
 */
function* suggetSteps(ctx: CommandContext, args: Args): Steps<CompletionSearch | CommandError | null> {
  const prefix = textArgument(args);
  // With CLIENT TRACKING, leave the search to the handler: the client caches the reply until the next change, so the
  // reply must reflect all earlier changes.
  if (prefix === null || ctx.session!.tracking !== null) return null;
  const shard = ctx.shardOfArg[1];
  try {
    const search = new CompletionSearch(
      suggestionStoreOf(ctx.spaces[shard]),
      { ...readOptions(args), prefix },
      ctx.budget,
    );
    yield shard;
    return (yield* search.run(shard, () => peekRoot(ctx))) ? search : null;
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    return error;
  }
}

/**
 * Returns the completions that the steps found. Searches synchronously instead if no steps ran, as in transactions and
 * scripts, or if their result is stale.
 */
function completionsOf(
  ctx: CommandContext,
  root: Handle,
  request: CompletionRequest,
  prepared: Prepared,
): Completion[] {
  const outcome = prepared.stepsResult as CompletionSearch | CommandError | null | undefined;
  if (outcome instanceof CommandError) throw outcome;
  const found = outcome?.completions(root) ?? null;
  if (found !== null) return found;
  const search = new CompletionSearch(suggestionStoreOf(ctx.ks), request, ctx.budget);
  const steps = search.run(ctx.ks.shard, () => root);
  runToCompletion(ctx, steps);
  return search.completions(root)!;
}

function ftSugget(ctx: CommandContext, args: Args, reply: ReplyWriter, prepared: Prepared): void {
  const { isFuzzy, withScores, withPayloads, max } = readOptions(args);
  const root = rootOf(ctx, ctx.findRead(1));
  const prefix = textArgument(args);
  if (root === 0 || prefix === null) return reply.emptyArray();
  const dictionaries = suggestionStoreOf(ctx.ks);
  const completions = completionsOf(ctx, root, { prefix, isFuzzy, max }, prepared);
  reply.array(completions.length * (1 + +withScores + +withPayloads));
  for (const { entry, score } of completions) {
    const { text: found, payload } = suggestionOf(dictionaries.member(entry));
    reply.bulkText(found);
    if (withScores) reply.double(score);
    if (withPayloads && payload.length === 0) reply.null();
    else if (withPayloads) reply.bulk(payload, 0, payload.length);
  }
}

function ftSuglen(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const root = rootOf(ctx, ctx.findRead(1));
  reply.integer(root && suggestionStoreOf(ctx.ks).count(root));
}

const family = commandFamily('suggestion', 'search');
const WRITTEN = [oneKey(1, 'RW', 'access', 'update')];
const READ = [oneKey(1, 'RO', 'access')];
const LOOK_UP = 'O(log N) for N suggestions';

export const SUGGESTION_COMMANDS: readonly CommandSpec[] = [
  family('ft.sugadd', '1.0.0', -4, ['write', 'denyoom', 'module'], WRITTEN, {
    summary: 'Adds a suggestion to a dictionary or changes its score, and returns the number of suggestions.',
    complexity: LOOK_UP,
    arguments: [
      keyArgument(),
      text('string'),
      double('score'),
      optionalToken('INCR'),
      option('PAYLOAD', text('payload')),
    ],
    recordedAs: redisNamesOf('ft.sugadd'),
    run: replyingErrors(ftSugadd),
  }),
  family('ft.sugdel', '1.0.0', 3, ['write', 'module'], WRITTEN, {
    summary: 'Removes a suggestion from a dictionary.',
    complexity: LOOK_UP,
    arguments: [keyArgument(), text('string')],
    freesOnly: true,
    recordedAs: redisNamesOf('ft.sugdel'),
    run: replyingErrors(ftSugdel),
  }),
  family('ft.sugget', '1.0.0', -3, ['readonly', 'module'], READ, {
    summary: 'Returns the best suggestions that begin with a prefix.',
    complexity: 'O(M + log N) for M of N suggestions with the prefix, in steps',
    arguments: [
      keyArgument(),
      text('prefix'),
      ...['FUZZY', 'WITHSCORES', 'WITHPAYLOADS'].map((word) => optionalToken(word)),
      option('MAX', integer('count')),
    ],
    steps: suggetSteps,
    sharesSteps: true,
    runsOnClientThread: true,
    run: replyingErrors(ftSugget),
  }),
  family('ft.suglen', '1.0.0', 2, ['readonly', 'module'], READ, {
    summary: 'Returns the number of suggestions in a dictionary.',
    complexity: 'O(1)',
    arguments: [keyArgument()],
    run: replyingErrors(ftSuglen),
  }),
];
