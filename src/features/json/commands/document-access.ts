/**
 * Helpers shared by the JSON commands: parsing path and value arguments, opening a document, applying a change plan,
 * and replying per match.
 */
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ERR } from '../../../engine/api/errors.ts';
import type { Args } from '../../../resp/args.ts';
import { parseInt64 } from '../../../resp/numbers.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { EVENT_CLASS, type KeyEvent, keyEvents } from '../../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { JsonError } from '../json-error.ts';
import { LEGACY_ROOT, parsePathWithBudget } from '../path/parse-path.ts';
import type { Path } from '../path/path-syntax.ts';
import { allMatches } from '../path/select-values.ts';
import { ChangePlan } from '../store/change-plan.ts';
import { ENCODING, TYPE_JSON } from '../store/documents.ts';
import type { JsonValue } from '../store/json-value.ts';
import { MemoryNeed } from '../store/memory-need.ts';
import { openDocument } from '../stored-documents.ts';
import { type CheckedText, checkText } from '../text/check-text.ts';

export const JSON_EVENT = keyEvents(EVENT_CLASS.module, [
  ...(['json.set', 'json.mset', 'json.merge', 'json.del', 'json.clear', 'json.toggle', 'json.strappend'] as const),
  ...(['json.numincrby', 'json.nummultby', 'json.arrappend', 'json.arrinsert', 'json.arrpop', 'json.arrtrim'] as const),
  'json.numpowby' as const,
]);

export const NO_KEY_ERROR = "ERR could not perform this operation on a key that doesn't exist";
/** Extra memory to reserve for a new key's entry and for growth of the keyspace's hash table. */
const SLACK_BYTES = 1 << 20;
const LARGEST_TABLE_BYTES = 128 * 1024;

/**
 * Parses argument `arg` as a path and charges it to the command's budget. Returns the legacy root path if the argument
 * is missing.
 */
export function pathArgument({ args, budget }: CommandContext, arg: number): Path {
  return arg < args.count ? parsePathWithBudget(budget, args.buf, args.starts[arg], args.ends[arg]) : LEGACY_ROOT;
}

/**
 * Validates argument `arg` and returns it as compact text, which may alias the argument buffer. Throws JsonError if it
 * is not valid JSON.
 */
export function valueArgument(ctx: CommandContext, arg: number): CheckedText {
  const { args } = ctx;
  return checkText(args.buf, args.starts[arg], args.ends[arg], ctx.ks.hasher);
}

/**
 * Parses argument `arg` as a 64-bit array index, or returns `absent` if it is missing. Loses precision beyond ±2^53.
 * Throws JsonError if it is not an integer.
 */
export function indexArgument(args: Args, arg: number, absent = 0): number {
  if (arg >= args.count) return absent;
  const index = parseInt64(args.buf, args.starts[arg], args.ends[arg]);
  if (index === null) throw new JsonError(ERR.NOT_INTEGER);
  return Number(index);
}

/** Throws the arity error as a JsonError if there are more than `max` arguments, counting the command's name. */
export function checkMaxArguments(args: Args, max: number): void {
  if (args.count > max)
    throw new JsonError(`ERR wrong number of arguments for '${args.text(0).toLowerCase()}' command`);
}

/**
 * The values of the FORMAT option. `string` and `strings` select the default reply format of JSON.GET and JSON.ARRPOP
 * respectively.
 */
const FORMATS = ['string', 'strings', 'expand1', 'expand'] as const;

/** Returns the format that argument `arg` names, or undefined. */
export function formatArgument(args: Args, arg: number): (typeof FORMATS)[number] | undefined {
  return arg < args.count ? FORMATS.find((name) => args.equalsIgnoreCase(arg, name)) : undefined;
}

/** Throws JsonError unless argument `arg` names `usual`, the command's default format and the only one supported. */
export function checkFormat(args: Args, arg: number, usual: 'string' | 'strings'): void {
  const format = formatArgument(args, arg);
  if (format === usual) return;
  throw new JsonError(
    format?.startsWith('expand') ? `ERR FORMAT ${format.toUpperCase()} is not supported` : 'ERR wrong reply format',
  );
}

/** Returns the error for a path that matches nothing. `alternative` is appended to the message verbatim. */
export function missingPath({ shown }: Path, alternative = ''): JsonError {
  return new JsonError(`ERR Path '${shown}' does not exist${alternative}`);
}

/** Returns the WRONGTYPE error that names the expected JSON type and the value's actual type. */
export function wrongKind(expected: string, { kind }: JsonValue): JsonError {
  return new JsonError(`WRONGTYPE wrong type of path value - expected ${expected} but found ${kind}`);
}

/** Returns `entry` if it is 0 or contains a JSON document. Throws WRONGTYPE otherwise. */
export function documentEntry(ctx: CommandContext, entry: Handle): Handle {
  if (entry !== 0 && ctx.ks.typeOf(entry) !== TYPE_JSON) throw new JsonError(ERR.WRONGTYPE);
  return entry;
}

/** Returns the document of key argument `arg`, or null if the key does not exist. */
export function readDocument(ctx: CommandContext, arg = 1): JsonValue | null {
  const entry = documentEntry(ctx, ctx.findRead(arg));
  return entry === 0 ? null : openDocument(ctx.ks, entry, ctx.budget);
}

/** Reserves the needed memory, and some slack, in the shard. Throws the OOM error as a JsonError. */
export function reserveMemory(ks: Keyspace, { bytes, largestBytes }: MemoryNeed): void {
  if (!ks.reserve(bytes + SLACK_BYTES, Math.max(largestBytes, LARGEST_TABLE_BYTES))) throw new JsonError(ERR.OOM);
}

/** Returns the matches of a path without duplicates. A path such as `$[0,0]` selects the same value twice. */
export function distinctMatches(root: JsonValue, { segments }: Pick<Path, 'segments'>): JsonValue[] {
  const matches = allMatches(root, segments);
  return matches.length < 2 ? matches : [...new Map(matches.map((value) => [value.address, value])).values()];
}

/** An update of the document whose key is argument 1. Handlers add changes to `plan` and then call `commit`. */
export class DocumentChange {
  readonly root: JsonValue;
  readonly plan: ChangePlan;
  private readonly ctx: CommandContext;
  private readonly entry: Handle;

  /** Throws JsonError if the key does not exist or contains another type. */
  constructor(ctx: CommandContext, entry: Handle = documentEntry(ctx, ctx.findWrite(1))) {
    if (entry === 0) throw new JsonError(NO_KEY_ERROR);
    const { ks } = ctx;
    this.ctx = ctx;
    this.entry = entry;
    this.root = openDocument(ks, entry, ctx.budget);
    this.plan = new ChangePlan(ks, ks.structure(entry));
  }

  /** The length of the document's text before the change. */
  get documentBytes(): number {
    return this.root.place.docs.documentBytes(this.ctx.ks.structure(this.entry));
  }

  /**
   * Calls `change` for each match that satisfies `isSuitable` and returns the results. For a JSONPath, unsuitable
   * matches yield null. For a legacy path they are omitted, and if none is suitable this throws the "does not exist"
   * error with `alternative` appended.
   */
  each<Result>(
    path: Path,
    alternative: string,
    isSuitable: (value: JsonValue) => boolean,
    change: (value: JsonValue) => Result,
  ): (Result | null)[] {
    const matches = distinctMatches(this.root, path);
    if (!path.isLegacy) return matches.map((value) => (isSuitable(value) ? change(value) : null));
    const results = matches.filter(isSuitable).map(change);
    if (results.length === 0) throw missingPath(path, alternative);
    return results;
  }

  /**
   * Reserves memory, applies the planned changes and signals `event`. Does nothing if the plan is empty. Invalidates
   * every JsonValue of the document.
   */
  commit(event: KeyEvent): void {
    const { ctx, plan } = this;
    if (plan.isEmpty) return;
    reserveMemory(ctx.ks, plan.addNeed(new MemoryNeed()));
    ctx.ks.setStructure(ctx.db, this.entry, plan.apply(), ENCODING.document);
    plan.cleanUp();
    ctx.signalModified(1, event);
  }
}

/** Replies with an array of all results or, for a legacy path, with only the last result. */
export function replyResults<Result>(
  reply: ReplyWriter,
  path: Path,
  results: readonly (Result | null)[],
  write: (result: Result) => void,
): void {
  if (!path.isLegacy) reply.array(results.length);
  for (const result of path.isLegacy ? results.slice(-1) : results) {
    if (result === null) reply.null();
    else write(result);
  }
}

/** Works like `replyResults` for results that are integers. */
export function replyIntegers(reply: ReplyWriter, path: Path, results: readonly (number | null)[]): void {
  replyResults(reply, path, results, (result) => reply.integer(result));
}
