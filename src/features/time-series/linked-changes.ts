/**
 * Changes to series that compaction rules link. The two ends of a rule can be in different shards, so each change to a
 * linked key is a record of its own, `TS._APPLY key change…` (rule "linked keys"). Only the journals get these records.
 * Replicas get the command, and repeat its effects. A running command and a replay both call `applyChange`.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { CommandError } from '../../engine/api/command-error.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { KeyEvent } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { Aggregate, type Aggregator } from './aggregate.ts';
import { requireSeries, type Series } from './series-access.ts';
import { MAX_LINK_BYTES } from './series-links.ts';
import { MAX_CHANGE_BYTES, sampleBuffer } from './series-store.ts';

/** The arguments of a record after its key. A replay passes the numbers as strings. */
export type Change =
  | readonly ['PUT', timestamp: number, value: number]
  | readonly ['DEL', from: number, to: number]
  | readonly ['SOURCE', key?: string]
  | readonly ['RULE', destination: string, aggregator: Aggregator, duration: number, alignment: number]
  | readonly ['UNRULE', destination: string]
  | readonly ['RENAME', destination: string, newKey: string];

/** The number of changes that one rule causes at most in one command, or for one sample. */
const CHANGES_PER_RULE = 4;

function applyChange({ store, root }: Series, change: Change): void {
  const { links } = store;
  if (change[0] === 'PUT') return store.put(root, Number(change[1]), Number(change[2]));
  if (change[0] === 'DEL') return store.deleteRange(root, Number(change[1]), Number(change[2]));
  if (change[0] === 'SOURCE') return links.setSource(root, change[1] ?? null);
  const rule = links.findRule(root, change[1]);
  if (change[0] === 'RULE') {
    const definition = { aggregator: change[2], duration: Number(change[3]), alignment: Number(change[4]) };
    links.putRule(root, change[1], definition, new Aggregate(), rule);
  } else if (rule === undefined) return;
  else if (change[0] === 'UNRULE') links.removeRule(root, rule);
  else {
    // An inactive rule may still name the new key.
    const stale = links.findRule(root, change[2]);
    links.putRule(root, change[2], rule, links.openBucketOf(rule), rule);
    if (stale !== undefined) links.removeRule(root, stale);
  }
}

/**
 * Reserves memory and journal space in a shard for the changes of `rules` rules. Throws a CommandError, so call it
 * before the first change.
 */
export function reserveChanges(ctx: CommandContext, ks: Keyspace, rules: number, moreRecordBytes = 0): void {
  const changes = rules * CHANGES_PER_RULE;
  sampleBuffer();
  if (!ks.reserve(MAX_CHANGE_BYTES + (changes * MAX_CHANGE_BYTES) / 4, MAX_CHANGE_BYTES))
    throw new CommandError(ERR.OOM);
  if (!ctx.records.hasCapacity(ks.shard, moreRecordBytes + 2 * (changes + 1) * MAX_LINK_BYTES, ctx.isBatch))
    throw new CommandError(ctx.records.isFull(ks.shard) ? ERR.JOURNAL_FULL : ERR.OOM);
}

/** Applies a change to the series with this key, journals the change, and notifies the key's observers. */
export function changeSeries(
  ctx: CommandContext,
  series: Series,
  key: string,
  change: Change,
  event: KeyEvent | null = null,
): void {
  const { ks, entry } = series;
  const { db } = ctx;
  ctx.changes?.addKey(ks.shard, ks.hashOf(entry));
  ctx.versions?.markEntry(ks, db, entry);
  if (!ctx.noTouch) ks.touchWritten(entry);
  ks.charge(db, entry);
  applyChange(series, change);
  const record = ctx.records.journals.start(ctx, ks, db, 2 + change.length);
  for (const word of ['TS._APPLY', key, ...change]) record.argText(Object.is(word, -0) ? '-0' : String(word));
  ctx.signalKeyEvent(ks, db, Buffer.from(key, 'latin1'), 0, key.length, event);
}

/** TS._APPLY, which only a journal may contain. */
export function tsApply(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!ctx.origin.replaysRecords) return reply.error('ERR TS._APPLY is only valid in an append-only file');
  const series = requireSeries(ctx, ctx.findWrite(1));
  sampleBuffer();
  applyChange(series, Array.from({ length: args.count - 2 }, (_, i) => args.text(2 + i)) as unknown as Change);
  ctx.signalKeyEvent(series.ks, ctx.db, args.buf, args.starts[1], args.ends[1], null);
  ctx.countChanges();
  reply.ok();
}
