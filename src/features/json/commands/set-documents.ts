/** JSON.SET, and the helpers that JSON.MSET and JSON.MERGE share with it. */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Prepared } from '../../../engine/api/command-steps.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { reserveRecord } from '../../../engine/api/long-records.ts';
import { runToEnd } from '../../../env/pauses.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import type { Args } from '../../../resp/args.ts';
import { COLON } from '../../../resp/ascii.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { ValueSink } from '../../../storage/keyspace/data-type.ts';
import { NO_EXPIRY } from '../../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import type { ValueSource } from '../../../storage/keyspace/rdb/payload-build.ts';
import { READ } from '../../../storage/keyspace/rdb/rdb-value-reader.ts';
import { JsonError } from '../json-error.ts';
import { buildDocument } from '../json-type.ts';
import { isSingular, type Path } from '../path/path-syntax.ts';
import { firstMatch } from '../path/select-values.ts';
import { TEXT } from '../store/blocks.ts';
import { type ChangePlan, checkDocumentBytes } from '../store/change-plan.ts';
import { documentsOf, ENCODING, TYPE_JSON } from '../store/documents.ts';
import type { JsonValue } from '../store/json-value.ts';
import { MemoryNeed } from '../store/memory-need.ts';
import { Packer } from '../store/packing.ts';
import { type CheckedText, checkTextInSteps } from '../text/check-text.ts';
import type { Text } from '../text/compact-text.ts';
import { withFloatArrays } from '../text/float-arrays.ts';
import { FLOAT_TYPES, type FloatType } from '../text/float-types.ts';
import { chargedSteps, TextBuffer } from '../text/text-buffer.ts';
import {
  DocumentChange,
  distinctMatches,
  documentEntry,
  JSON_EVENT,
  pathArgument,
  reserveMemory,
  valueArgument,
} from './document-access.ts';

export const NOT_AT_ROOT = 'ERR new objects must be created at the root';

type Condition = 'nx' | 'xx' | null;

interface SetOptions {
  readonly condition: Condition;
  /** The floating-point type selected by the FPHA option, or null without that option. */
  readonly floats: FloatType | null;
}

const NO_OPTIONS: SetOptions = { condition: null, floats: null };

/**
 * A large value argument of JSON.SET. It is validated incrementally before the command runs. If the path is the root,
 * the document is also built at that time.
 */
export class LongValue implements ValueSource {
  readonly type = TYPE_JSON;
  private readonly isDocument: boolean;
  private readonly args: Args;
  /** The validated text or the validation error. Null until `build` has validated the argument. */
  private checked: CheckedText | JsonError | null = null;

  constructor(args: Args) {
    this.isDocument = args.length(2) === 1 && '$.'.includes(args.text(2));
    this.args = args;
  }

  /** Returns the validated text, or throws the validation error. Call only after `build` has finished. */
  text(): CheckedText {
    if (this.checked instanceof JsonError) throw this.checked;
    return this.checked!;
  }

  *build(sink: ValueSink): Generator<void, void> {
    const { buf, starts, ends } = this.args;
    try {
      const { floats } = readOptions(this.args);
      const text = yield* checkTextInSteps({ buf, start: starts[3], end: ends[3] }, sink.ks.hasher);
      this.checked =
        floats === null ? text : yield* chargedSteps(withFloatArrays(text, floats, checkDocumentBytes), sink.spend);
      checkDocumentBytes(this.checked.end - this.checked.start);
    } catch (error) {
      if (error instanceof JsonError) this.checked = error;
      else if (isAllocationFailure(error)) this.checked = new JsonError(ERR.NO_BUFFER);
      else throw error;
      return;
    }
    if (this.isDocument) yield* buildDocument(this.checked, sink);
  }
}

export function jsonSet(ctx: CommandContext, args: Args, reply: ReplyWriter, prepared: Prepared): void {
  const { build } = prepared;
  const { condition, floats } = args.count === 4 ? NO_OPTIONS : readOptions(args);
  const path = pathArgument(ctx, 2);
  const text = build === null ? valueToSet(ctx, floats) : (build.source as LongValue).text();
  const entry = documentEntry(ctx, ctx.findWrite(1));
  // Reserve journal space explicitly: the text with rounded numbers can be many times as long as the argument.
  if (floats !== null && !reserveRecord(ctx, ctx.ks, 1, text.end - text.start, reply)) return;
  if (path.segments.length === 0) {
    if (condition === (entry === 0 ? 'xx' : 'nx')) return reply.null();
    if (build === null) {
      reserveDocument(ctx, 1, text);
      setDocument(ctx, 1, entry, text);
    } else {
      if (build.take() !== READ.ok) throw new JsonError(ERR.OOM);
      linkDocument(ctx, 1, entry, build.value.root);
    }
    ctx.signalModified(1, JSON_EVENT['json.set']);
    if (floats !== null) recordText(ctx, text, condition);
    return reply.ok();
  }
  if (entry === 0 && condition === 'xx') return reply.null();
  if (entry === 0) throw new JsonError(NOT_AT_ROOT);
  const change = new DocumentChange(ctx, entry);
  planSet(change.plan, change.root, path, text, condition);
  if (change.plan.isEmpty) return reply.null();
  change.commit(JSON_EVENT['json.set']);
  if (floats !== null) recordText(ctx, text, condition);
  reply.ok();
}

function readOptions(args: Args): SetOptions {
  let { condition, floats } = NO_OPTIONS;
  for (let arg = 4; arg < args.count; arg++) {
    if (condition === null && args.equalsIgnoreCase(arg, 'nx')) condition = 'nx';
    else if (condition === null && args.equalsIgnoreCase(arg, 'xx')) condition = 'xx';
    else if (floats === null && args.equalsIgnoreCase(arg, 'fpha')) floats = floatTypeArgument(args, ++arg);
    else throw new JsonError(ERR.SYNTAX);
  }
  return { condition, floats };
}

function floatTypeArgument(args: Args, arg: number): FloatType {
  if (arg === args.count) throw new JsonError("ERR wrong number of arguments for 'json.set' command");
  const found = Object.entries(FLOAT_TYPES).find(([word]) => args.equalsIgnoreCase(arg, word));
  if (found === undefined) throw new JsonError('ERR invalid FPHA type');
  return found[1];
}

function valueToSet(ctx: CommandContext, floats: FloatType | null): CheckedText {
  const text = valueArgument(ctx, 3);
  if (floats === null) return text;
  return runToEnd(chargedSteps(withFloatArrays(text, floats, checkDocumentBytes), (work) => ctx.budget.spend(work)));
}

/**
 * Journals JSON.SET with the already rounded numbers and without FPHA, which earlier versions and Redis Stack do not
 * support.
 */
function recordText(ctx: CommandContext, text: Text, condition: Condition): void {
  const { buf, starts, ends } = ctx.args;
  const effect = ctx.effect(1, condition === null ? 4 : 5);
  effect.argText('JSON.SET');
  for (const arg of [1, 2]) effect.arg(buf, starts[arg], ends[arg]);
  effect.arg(text.buf, text.start, text.end);
  if (condition !== null) effect.argText(condition.toUpperCase());
}

/**
 * Plans JSON.SET for a non-root path: replaces every match or, if nothing matches, adds a new member, subject to NX or
 * XX.
 */
export function planSet(plan: ChangePlan, root: JsonValue, path: Path, text: CheckedText, condition: Condition): void {
  const matches = distinctMatches(root, path);
  if (condition !== 'nx') for (const value of matches) plan.replace(value, text);
  if (condition !== 'xx' && matches.length === 0) planNewMember(plan, root, path, text);
}

/**
 * Plans adding the member named by the last segment of a path that matches nothing. Does nothing if the parent is
 * missing or not an object. Throws JsonError unless the path is singular and ends in a name.
 */
export function planNewMember(plan: ChangePlan, root: JsonValue, { segments }: Path, text: CheckedText): void {
  if (!segments.every(isSingular)) throw new JsonError('ERR wrong static path');
  const [last] = segments.at(-1)!.selectors;
  if (last.kind !== 'name') throw new JsonError('ERR array index out of range');
  const parent = firstMatch(root, segments.slice(0, -1));
  if (parent?.isObject) plan.append(parent, memberText(last.name, text));
}

/** Returns a new text `name:value`, with the nesting depth of `value`. `name` must include its quotes. */
export function memberText(name: Text, value: CheckedText): CheckedText {
  const out = new TextBuffer(name.end - name.start + 1 + value.end - value.start);
  out.add(name);
  out.byte(COLON);
  out.add(value);
  return { buf: out.buf, start: 0, end: out.end, depth: value.depth };
}

/** Reserves memory for a new document of key argument `arg`, in the shard of `ctx.ks`. Throws JsonError. */
export function reserveDocument(ctx: CommandContext, arg: number, text: Text): void {
  checkDocumentBytes(text.end - text.start);
  const need = new MemoryNeed();
  need.add(ctx.args.length(arg));
  need.addText(documentsOf(ctx.ks), text);
  reserveMemory(ctx.ks, need);
}

/** Stores compact text as a new document and returns its root block. The caller must have reserved the memory. */
export function createDocument(ks: Keyspace, text: Text): Handle {
  const docs = documentsOf(ks);
  if (text.end - text.start <= docs.chunkBytes) return docs.storeText(0, text, 0);
  return runToEnd(new Packer(docs, text, false).document());
}

/**
 * Stores `text` as the document of key argument `arg`. `entry` is the key's entry, or 0 to create the key. The caller
 * must have reserved the memory.
 */
export function setDocument(ctx: CommandContext, arg: number, entry: Handle, text: Text): void {
  const { ks } = ctx;
  const docs = documentsOf(ks);
  const old = entry === 0 ? 0 : ks.structure(entry);
  if (old === 0 || docs.word(old, TEXT.references) !== 0 || text.end - text.start > docs.chunkBytes)
    return linkDocument(ctx, arg, entry, createDocument(ks, text));
  // `setStructure` notifies search indexes of the change, so it is called even if the root block is reused.
  ks.setStructure(ctx.db, entry, docs.storeText(old, text, 0), ENCODING.document);
}

/**
 * Points key argument `arg` at the document `root` and frees the previous document. The key keeps its TTL. Creates the
 * key if `entry` is 0.
 */
export function linkDocument(ctx: CommandContext, arg: number, entry: Handle, root: Handle): void {
  const { ks, db, args } = ctx;
  const [start, end] = [args.starts[arg], args.ends[arg]];
  if (entry === 0) {
    ks.createStructure(db, ctx.hashOf(arg), args.buf, start, end, TYPE_JSON, root, ENCODING.document, NO_EXPIRY, 0);
    return;
  }
  const old = ks.structure(entry);
  ks.setStructure(db, entry, root, ENCODING.document);
  ks.values.drop(TYPE_JSON, old, ENCODING.document);
}
