/** JSON.GET and JSON.MGET, which reply with serialized JSON. */

import type { Budget } from '../../../engine/api/budget.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ERR } from '../../../engine/api/errors.ts';
import type { Args } from '../../../resp/args.ts';
import {
  CLOSE_BRACE,
  CLOSE_BRACKET,
  COLON,
  COMMA,
  DOLLAR,
  OPEN_BRACE,
  OPEN_BRACKET,
  POINT,
} from '../../../resp/ascii.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { JsonError } from '../json-error.ts';
import { LEGACY_ROOT } from '../path/parse-path.ts';
import type { Path } from '../path/path-syntax.ts';
import { firstMatch, visitMatches } from '../path/select-values.ts';
import { TEXT } from '../store/blocks.ts';
import { documentsOf } from '../store/documents.ts';
import type { JsonValue } from '../store/json-value.ts';
import { isDocument, openDocument } from '../stored-documents.ts';
import { encodeString, type Text, textOf } from '../text/compact-text.ts';
import { formatText, type Layout } from '../text/format-text.ts';
import { TextBuffer } from '../text/text-buffer.ts';
import { checkFormat, documentEntry, missingPath, pathArgument } from './document-access.ts';

const MAX_PATHS = 4096;
const MAX_TEXT_BYTES = 2 ** 30;
const NO_BYTES = Buffer.alloc(0);
const LAYOUT_OPTIONS = ['indent', 'newline', 'space'] as const;

interface Request {
  /** The parsed paths, keyed by their original argument. A reply for several paths uses these keys as member names. */
  readonly paths: Map<string, Path>;
  readonly layout: Layout | null;
}

export function jsonGet(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const path = args.count === 2 ? POINT : args.count === 3 && args.length(2) === 1 ? args.buf[args.starts[2]] : 0;
  const request = path === POINT || path === DOLLAR ? null : readRequest(ctx, args);
  const entry = documentEntry(ctx, ctx.findRead(1));
  if (entry === 0) return reply.null();
  const { ks } = ctx;
  const block = ks.structure(entry);
  if (request !== null) return replySelected(openDocument(ks, entry, ctx.budget), request, reply);
  const docs = documentsOf(ks);
  const isOneBlock = docs.word(block, TEXT.references) === 0;
  if (!isOneBlock) ctx.budget.checkReply(docs.documentBytes(block));
  const { buf, start, end } = isOneBlock ? docs.text(block) : openDocument(ks, entry, ctx.budget).copy();
  if (path === POINT) reply.bulk(buf, start, end);
  else reply.bulkBetween(OPEN_BRACKET, buf, start, end, CLOSE_BRACKET);
}

function replySelected(root: JsonValue, { paths, layout }: Request, reply: ReplyWriter): void {
  const { budget } = root.place;
  let text = selectedText(root, paths);
  if (layout !== null)
    text = formatText(text, layout, (bytes) => {
      checkOutput(budget, bytes);
      budget.spend(bytes);
    });
  reply.bulk(text.buf, text.start, text.end);
}

function readRequest(ctx: CommandContext, args: Args): Request {
  const paths = new Map<string, Path>();
  let layout: Layout | null = null;
  for (let arg = 2; arg < args.count; arg++) {
    const option = LAYOUT_OPTIONS.find((name) => args.equalsIgnoreCase(arg, name));
    if (option !== undefined) {
      if (++arg === args.count) throw new JsonError(ERR.SYNTAX);
      layout ??= { indent: NO_BYTES, newline: NO_BYTES, space: NO_BYTES };
      layout[option] = args.buf.subarray(args.starts[arg], args.ends[arg]);
    } else if (args.equalsIgnoreCase(arg, 'format')) checkFormat(args, ++arg, 'string');
    else if (!args.equalsIgnoreCase(arg, 'noescape')) {
      if (paths.size === MAX_PATHS || args.ends[arg] - args.starts[2] > 2 ** 20)
        throw new JsonError(`ERR a command can have at most ${MAX_PATHS} paths, in 1 MiB of arguments`);
      paths.set(args.text(arg), pathArgument(ctx, arg));
    }
  }
  if (paths.size === 0) paths.set('.', LEGACY_ROOT);
  return { paths, layout };
}

function checkOutput(budget: Budget, bytes: number): void {
  budget.checkReply(bytes);
  if (bytes > MAX_TEXT_BYTES) throw new JsonError('ERR the reply would be longer than 1 GiB');
}

function replyText(budget: Budget): TextBuffer {
  return new TextBuffer(undefined, (bytes) => checkOutput(budget, bytes));
}

function selectedText(root: JsonValue, paths: Map<string, Path>): Text {
  const out = replyText(root.place.budget);
  const isLegacy = paths.values().every((path) => path.isLegacy);
  for (const [name, path] of paths) {
    if (paths.size > 1) {
      out.byte(out.end === 0 ? OPEN_BRACE : COMMA);
      out.add(textOf(encodeString(Buffer.from(name, 'latin1').toString())));
      out.byte(COLON);
    }
    if (!writeMatches(root, path, isLegacy, out)) throw missingPath(path);
  }
  if (paths.size > 1) out.byte(CLOSE_BRACE);
  return out;
}

/**
 * Writes a JSON array of all matches or, with `isLegacy`, only the first match. Returns false if `isLegacy` is set and
 * nothing matches.
 */
function writeMatches(root: JsonValue, { segments }: Path, isLegacy: boolean, out: TextBuffer): boolean {
  const write = (value: JsonValue): void => {
    const before = out.end;
    value.write(out);
    root.place.budget.spend(out.end - before);
  };
  if (isLegacy) {
    const value = firstMatch(root, segments);
    if (value !== null) write(value);
    return value !== null;
  }
  out.byte(OPEN_BRACKET);
  const start = out.end;
  visitMatches(root, segments, (value) => {
    if (out.end > start) out.byte(COMMA);
    write(value);
  });
  out.byte(CLOSE_BRACKET);
  return true;
}

export function jsonMget(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const path = pathArgument(ctx, args.count - 1);
  const { budget } = ctx;
  const out = replyText(budget);
  reply.array(args.count - 2);
  for (let arg = 1; arg < args.count - 1 && !reply.isTruncated; arg++) {
    const entry = ctx.findRead(arg);
    const { ks } = ctx;
    out.end = 0;
    const root = entry !== 0 && isDocument(ks, entry) ? openDocument(ks, entry, budget) : null;
    if (root !== null && writeMatches(root, path, path.isLegacy, out)) reply.bulk(out.buf, 0, out.end);
    else reply.null();
  }
}
