/** XDELEX and XACKDEL, which delete entries by ID and reply with a status code for each ID. */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STREAM } from '../../storage/keyspace/entry.ts';
import { STREAM_EVENT } from '../../storage/keyspace/key-events.ts';
import { StreamId } from '../../storage/types/streams/stream-id.ts';
import { effectArgument, idArgument, streamsOf } from './stream-arguments.ts';
import { GroupAccess } from './stream-group-lookup.ts';
import { GroupReferences, REFERENCES, referencesArgument } from './stream-references.ts';

const GROUP = 2;
/**
 * The status code for each ID. `missing`: the entry does not exist or, for XACKDEL, is not pending in the group.
 * `kept`: the entry was not deleted because a group still references it.
 */
const OUTCOME = { missing: -1, deleted: 1, kept: 2 } as const;

const access = reused(new GroupAccess());
const groupReferences = reused(new GroupReferences());
const id = new StreamId();

/** The arguments of the running XDELEX or XACKDEL, and the outcome for each of its IDs. */
class DeleteRequest {
  references = 0;
  firstId = 0;
  ids = 0;
  outcomes = new Int8Array(64);

  /** Parses `[KEEPREF | DELREF | ACKED] IDS numids id …` from argument `at` on. Returns false after an error reply. */
  parse(args: Args, at: number, reply: ReplyWriter): boolean {
    this.references = this.firstId = 0;
    for (; at < args.count; at++) {
      const choice = this.references === 0 ? referencesArgument(args, at) : REFERENCES.none;
      if (choice !== REFERENCES.none) {
        this.references = choice;
      } else if (at + 1 < args.count && args.equalsIgnoreCase(at, 'ids')) {
        this.ids = parseLong(args.buf, args.starts[at + 1], args.ends[at + 1]);
        if (!(this.ids > 0)) return reply.reject('ERR Number of IDs must be a positive integer', false);
        this.firstId = at + 2;
        if (this.ids > args.count - this.firstId)
          return reply.reject('ERR The `numids` parameter must match the number of arguments', false);
        at += 1 + this.ids;
      } else {
        return reply.reject(ERR.SYNTAX, false);
      }
    }
    if (this.references === 0) this.references = REFERENCES.keep;
    return this.firstId !== 0 || reply.reject(ERR.SYNTAX, false);
  }

  areIds(args: Args, reply: ReplyWriter): boolean {
    for (let i = 0; i < this.ids; i++) if (!idArgument(args, this.firstId + i, id, reply)) return false;
    if (this.outcomes.length < this.ids) this.outcomes = newArray(Int8Array, this.ids * 2);
    return true;
  }
}

const request = reused(new DeleteRequest());

function replyMissing(reply: ReplyWriter): void {
  reply.array(request.ids);
  for (let i = 0; i < request.ids; i++) reply.integer(OUTCOME.missing);
}

/**
 * Journals `name key [group] id …` for the IDs whose outcome is `deleted`, and also `kept` unless `onlyDeleted`. The
 * group name is included if `group` is true.
 */
function effectOutcomes(ctx: CommandContext, args: Args, name: string, group: boolean, onlyDeleted: boolean): void {
  const { firstId, ids, outcomes } = request;
  let count = 0;
  for (let i = 0; i < ids; i++) if (isRecorded(outcomes[i], onlyDeleted)) count++;
  if (count === 0) return;
  const effect = ctx.effect(1, (group ? 3 : 2) + count);
  effect.argText(name);
  effectArgument(effect, args, 1);
  if (group) effectArgument(effect, args, GROUP);
  for (let i = 0; i < ids; i++) if (isRecorded(outcomes[i], onlyDeleted)) effectArgument(effect, args, firstId + i);
}

function isRecorded(outcome: number, onlyDeleted: boolean): boolean {
  return outcome === OUTCOME.deleted || (outcome === OUTCOME.kept && !onlyDeleted);
}

function finish(ctx: CommandContext, args: Args, deleted: number, reply: ReplyWriter): void {
  groupReferences.recordDropped();
  effectOutcomes(ctx, args, 'XDEL', false, true);
  if (deleted > 0) ctx.signalModified(1, STREAM_EVENT.xdel, deleted);
  reply.array(request.ids);
  for (let i = 0; i < request.ids; i++) reply.integer(request.outcomes[i]);
}

export function xdelex(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedWrite(ctx, 1, TYPE_STREAM, reply) || !request.parse(args, 2, reply)) return;
  if (ctx.entry === 0) return replyMissing(reply);
  if (!request.areIds(args, reply)) return;
  const { references, firstId, ids, outcomes } = request;
  const streams = streamsOf(ctx);
  const root = ctx.ks.structure(ctx.entry);
  groupReferences.open(ctx, args, streams, root, references);
  let deleted = 0;
  for (let i = 0; i < ids; i++) {
    id.parse(args.buf, args.starts[firstId + i], args.ends[firstId + i], false);
    // DELREF removes the ID from all pending entries lists, even if the entry itself was deleted earlier.
    if (references === REFERENCES.drop) groupReferences.drop(id);
    // As in Redis, a referenced id counts as kept even if there is no such entry.
    if (references === REFERENCES.protect && groupReferences.isReferenced(id)) {
      outcomes[i] = OUTCOME.kept;
    } else if (streams.remove(root, id)) {
      outcomes[i] = OUTCOME.deleted;
      deleted++;
    } else {
      outcomes[i] = OUTCOME.missing;
    }
  }
  finish(ctx, args, deleted, reply);
}

export function xackdel(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!access.open(ctx, args, 1, GROUP, true, reply) || !request.parse(args, 3, reply)) return;
  if (access.group === 0) return replyMissing(reply);
  if (!request.areIds(args, reply)) return;
  const { references, firstId, ids, outcomes } = request;
  const { streams, root, group } = access;
  const { groups } = streams;
  groupReferences.open(ctx, args, streams, root, references);
  let deleted = 0;
  for (let i = 0; i < ids; i++) {
    id.parse(args.buf, args.starts[firstId + i], args.ends[firstId + i], false);
    const entry = groups.pending.find(groups.pendingOf(group), id);
    outcomes[i] = OUTCOME.missing;
    if (entry === 0) continue;
    groups.acknowledge(group, entry);
    ctx.countChanges();
    if (references === REFERENCES.drop) groupReferences.drop(id);
    const isKept = references === REFERENCES.protect && groupReferences.isReferenced(id);
    outcomes[i] = isKept ? OUTCOME.kept : OUTCOME.deleted;
    if (!isKept && streams.remove(root, id)) deleted++;
  }
  effectOutcomes(ctx, args, 'XACK', true, false);
  finish(ctx, args, deleted, reply);
}
