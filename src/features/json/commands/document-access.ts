/**
 * What all JSON commands do: read paths and values from their arguments, open a document, carry out a plan, and reply
 * for each match.
 */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ERR } from '../../../engine/api/errors.ts';
import type { Args } from '../../../resp/args.ts';
import { parseInt64 } from '../../../resp/numbers.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { EVENT_CLASS, type KeyEvent, keyEvents } from '../../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { JsonError } from '../json-error.ts';
import { heldPath, LEGACY_ROOT } from '../path/parse-path.ts';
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
/** The memory for an entry and for the growth of the keyspace's table. */
const SLACK_BYTES = 1 << 20;
const LARGEST_TABLE_BYTES = 128 * 1024;

/** Returns the path in argument `arg`. Without that argument it is the legacy root. */
export function pathArgument({ args, budget }: CommandContext, arg: number): Path {
  return arg < args.count ? heldPath(budget, args.buf, args.starts[arg], args.ends[arg]) : LEGACY_ROOT;
}

/** Returns argument `arg` as compact text, which may be its own bytes. Throws JsonError if it is not valid JSON. */
export function valueArgument(ctx: CommandContext, arg: number): CheckedText {
  const { args } = ctx;
  return checkText(args.buf, args.starts[arg], args.ends[arg], ctx.ks.hasher);
}

/** Returns an index, rounded beyond ±2^53. Without that argument it returns `absent`. */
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

/** The values of the option FORMAT. The first two ask for the usual replies of JSON.GET and JSON.ARRPOP. */
const FORMATS = ['string', 'strings', 'expand1', 'expand'] as const;

/** Returns the format that argument `arg` names, or undefined. */
export function formatArgument(args: Args, arg: number): (typeof FORMATS)[number] | undefined {
  return arg < args.count ? FORMATS.find((name) => args.equalsIgnoreCase(arg, name)) : undefined;
}

/** Throws JsonError unless argument `arg` names the format that the command's reply has anyway. */
export function checkFormat(args: Args, arg: number, usual: 'string' | 'strings'): void {
  const format = formatArgument(args, arg);
  if (format === usual) return;
  throw new JsonError(
    format?.startsWith('expand') ? `ERR FORMAT ${format.toUpperCase()} is not supported` : 'ERR wrong reply format',
  );
}

/** Returns the error for a path without a match. `alternative` is appended to its text as it is. */
export function missingPath({ shown }: Path, alternative = ''): JsonError {
  return new JsonError(`ERR Path '${shown}' does not exist${alternative}`);
}

/** Returns the WRONGTYPE error that names the expected kind and that of the value. */
export function wrongKind(expected: string, { kind }: JsonValue): JsonError {
  return new JsonError(`WRONGTYPE wrong type of path value - expected ${expected} but found ${kind}`);
}

/** Returns `entry` if it is 0 or has a document. Throws WRONGTYPE otherwise. */
export function documentEntry(ctx: CommandContext, entry: number): number {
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

/** Returns the matches of a path, each only once, although `$[0,0]` names one twice. */
export function distinctMatches(root: JsonValue, { segments }: Pick<Path, 'segments'>): JsonValue[] {
  const matches = allMatches(root, segments);
  return matches.length < 2 ? matches : [...new Map(matches.map((value) => [value.address, value])).values()];
}

/** The change of the document in key argument 1. */
export class DocumentChange {
  readonly root: JsonValue;
  readonly plan: ChangePlan;
  private readonly ctx: CommandContext;
  private readonly entry: number;

  /** Throws JsonError if the key has no document. */
  constructor(ctx: CommandContext, entry: number = documentEntry(ctx, ctx.findWrite(1))) {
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
   * Calls `change` for each match that is suitable, and returns its results, with null for the other matches. A legacy
   * path must have a suitable match; `alternative` ends the error otherwise.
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
   * Reserves memory and makes the planned changes, if there are any. All values of the document are invalid afterwards.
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

/** Replies with all results, or for a legacy path with the last one. */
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
