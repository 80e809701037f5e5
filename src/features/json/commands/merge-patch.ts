/** JSON.MERGE, which implements JSON Merge Patch (RFC 7396). It modifies only the members that the patch names. */

import { hash } from 'node:crypto';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Args } from '../../../resp/args.ts';
import { CLOSE_BRACE, COLON, COMMA, OPEN_BRACE } from '../../../resp/ascii.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { JsonError } from '../json-error.ts';
import type { ChangePlan } from '../store/change-plan.ts';
import { pairMembers } from '../store/compare-values.ts';
import { documentsOf } from '../store/documents.ts';
import { JsonValue } from '../store/json-value.ts';
import { type CheckedText, checkText } from '../text/check-text.ts';
import { bytesOf } from '../text/compact-text.ts';
import { TextBuffer } from '../text/text-buffer.ts';
import {
  DocumentChange,
  distinctMatches,
  documentEntry,
  JSON_EVENT,
  pathArgument,
  valueArgument,
} from './document-access.ts';
import { memberText, NOT_AT_ROOT, planNewMember, reserveDocument, setDocument } from './set-documents.ts';

const EVENT = JSON_EVENT['json.merge'];
const FIRST_RESULT_BYTES = 256;

export function jsonMerge(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const path = pathArgument(ctx, 2);
  const text = valueArgument(ctx, 3);
  const entry = documentEntry(ctx, ctx.findWrite(1));
  if (entry === 0) {
    if (path.segments.length > 0) throw new JsonError(NOT_AT_ROOT);
    const document = withoutNulls(JsonValue.ofText(documentsOf(ctx.ks), text, ctx.budget));
    reserveDocument(ctx, 1, document);
    setDocument(ctx, 1, 0, document);
    ctx.signalModified(1, EVENT);
    return reply.ok();
  }
  const change = new DocumentChange(ctx, entry);
  const { root, plan } = change;
  const patch = JsonValue.ofText(root.place.docs, text, root.place.budget);
  const matches = distinctMatches(root, path);
  // With recursive descent (`..`), two matches can reach the same object. Track added members to avoid duplicate names.
  const added = path.segments.some(({ isDeep }) => isDeep) ? new Set<string>() : null;
  for (const target of matches) planMerge(plan, target, patch, added);
  if (matches.length === 0 && !patch.isNull) {
    planNewMember(plan, root, path, withoutNulls(patch));
    if (plan.isEmpty) return reply.null();
  }
  change.commit(EVENT);
  reply.ok();
}

function planMerge(plan: ChangePlan, target: JsonValue, patch: JsonValue, added: Set<string> | null): void {
  if (patch.isNull && target.depth > 0) return plan.remove(target);
  if (!patch.isObject || !target.isObject) return plan.replace(target, withoutNulls(patch));
  pairMembers(patch, target, (member, old) => {
    if (old !== null) return planMerge(plan, old, member, added);
    if (member.isNull || (added !== null && !isFirstAddition(added, target, member))) return;
    plan.append(target, memberText(member.name, withoutNulls(member)));
  });
}

function isFirstAddition(added: Set<string>, target: JsonValue, member: JsonValue): boolean {
  const { size } = added;
  return added.add(`${target.address} ${hash('sha256', bytesOf(member.name), 'binary')}`).size > size;
}

/** Returns the result of applying a patch to a missing target: the patch without its null members. */
function withoutNulls(patch: JsonValue): CheckedText {
  // Start with a small buffer: a long patch can have a short result, and one result is retained per match.
  const out = new TextBuffer(Math.min(patch.end - patch.start, FIRST_RESULT_BYTES));
  writeWithoutNulls(patch, out);
  // Validation is run only to compute the nesting depth.
  return checkText(out.buf, 0, out.end, patch.place.docs.hasher);
}

function writeWithoutNulls(patch: JsonValue, out: TextBuffer): void {
  if (!patch.isObject) return patch.write(out);
  out.byte(OPEN_BRACE);
  patch.each((member) => {
    if (member.isNull) return;
    if (out.last !== OPEN_BRACE) out.byte(COMMA);
    out.add(member.name);
    out.byte(COLON);
    writeWithoutNulls(member, out);
  });
  out.byte(CLOSE_BRACE);
}
