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
import type { Aggregator } from './aggregate.ts';
import { WORK_PER_SAMPLE } from './edited-series.ts';
import { stateOfNewRule } from './saved-buckets.ts';
import { requireSeries, type Series } from './series-access.ts';
import { MAX_LINK_BYTES } from './series-links.ts';
import { MAX_CHANGE_BYTES, sampleBuffer } from './series-store.ts';

/** The arguments of a record after its key. A replay passes the numbers as strings. */
export type Change =
  | readonly ['PUT', ...timestampsAndValues: number[]]
  | readonly ['DEL', ...firstAndLastTimestamps: number[]]
  | readonly ['SOURCE', key?: string]
  | readonly ['RULE', destination: string, aggregator: Aggregator, duration: number, alignment: number]
  | readonly ['UNRULE', destination: string]
  | readonly ['RENAME', destination: string, newKey: string];

/** The number of changes to links that one rule causes at most in one command. */
const CHANGES_PER_RULE = 4;
/** The longest number in a record, with its framing. */
export const RECORD_BYTES_PER_NUMBER = 32;

function applyChange({ store, root }: Series, change: Change): void {
  const { links } = store;
  if (change[0] === 'PUT') return store.putAll(root, change.slice(1).map(Number));
  if (change[0] === 'DEL') return store.deleteRanges(root, change.slice(1).map(Number));
  if (change[0] === 'SOURCE') return links.setSource(root, change[1] ?? null);
  const rule = links.findRule(root, change[1]);
  if (change[0] === 'RULE') {
    const definition = { aggregator: change[2], duration: Number(change[3]), alignment: Number(change[4]) };
    links.putRule(root, change[1], definition, stateOfNewRule(store, root, definition), rule);
  } else if (rule === undefined) return;
  else if (change[0] === 'UNRULE') links.removeRule(root, rule);
  else {
    // An inactive rule may still name the new key.
    const stale = links.findRule(root, change[2]);
    links.putRule(root, change[2], rule, links.stateOf(rule), rule);
    if (stale !== undefined) links.removeRule(root, stale);
  }
}

/** Adds up the memory and the journal space that a command needs in each shard, and reserves them at once. */
export class Reservation {
  private readonly ctx: CommandContext;
  private readonly needs = new Map<Keyspace, { bytes: number; recordBytes: number }>();

  constructor(ctx: CommandContext) {
    this.ctx = ctx;
  }

  add(ks: Keyspace, bytes: number, recordBytes: number): void {
    const need = this.needs.get(ks) ?? this.needs.set(ks, { bytes: 0, recordBytes: 0 }).get(ks)!;
    need.bytes += bytes;
    need.recordBytes += recordBytes;
  }

  /** Adds the changes to the links of `rules` rules. */
  addLinks(ks: Keyspace, rules: number): void {
    const changes = rules * CHANGES_PER_RULE;
    this.add(ks, (changes * MAX_CHANGE_BYTES) / 4, 2 * changes * MAX_LINK_BYTES);
  }

  /** Adds the memory for a change of samples, and charges its work. Throws BudgetError. */
  addSamples({ ks, store, root }: Series, kind: 'PUT' | 'DEL', numbers: readonly number[]): void {
    const { bytes, samples } = store.costOf(root, numbers, kind === 'PUT' ? 2 : 1);
    this.ctx.budget.spend(2 * WORK_PER_SAMPLE * samples);
    this.add(ks, bytes, 0);
  }

  /** Works like `addSamples` for a linked series, whose change is a record of its own. */
  addChange(series: Series, key: string, kind: 'PUT' | 'DEL', numbers: readonly number[]): void {
    if (numbers.length === 0) return;
    this.addSamples(series, kind, numbers);
    this.add(series.ks, 0, key.length + RECORD_BYTES_PER_NUMBER * (4 + numbers.length));
  }

  /** Throws a CommandError, so call it before the first change. */
  take(): void {
    const { records, isCompound } = this.ctx;
    sampleBuffer();
    for (const [ks, { bytes, recordBytes }] of this.needs) {
      if (!ks.reserve(MAX_CHANGE_BYTES + bytes, MAX_CHANGE_BYTES)) throw new CommandError(ERR.OOM);
      if (!records.hasCapacity(ks.shard, this.ctx.args.length(1) + recordBytes + 2 * MAX_LINK_BYTES, isCompound))
        throw new CommandError(records.isFull(ks.shard) ? ERR.JOURNAL_FULL : ERR.OOM);
    }
  }
}

/** Applies a change to the series with this key, journals it, and notifies the key's observers `events` times. */
export function changeSeries(
  ctx: CommandContext,
  series: Series,
  key: string,
  change: Change,
  event: KeyEvent | null = null,
  events = 1,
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
  const name = Buffer.from(key, 'latin1');
  for (let i = 0; i < events; i++) ctx.signalKeyEvent(ks, db, name, 0, name.length, event);
}

/** TS._APPLY, which only a journal may contain. */
export function tsApply(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!ctx.origin.replaysRecords) return reply.error('ERR TS._APPLY is only valid in an append-only file');
  const series = requireSeries(ctx, ctx.findWrite(1));
  const change = Array.from({ length: args.count - 2 }, (_, i) => args.text(2 + i)) as unknown as Change;
  const reservation = new Reservation(ctx);
  if (change[0] === 'PUT' || change[0] === 'DEL')
    reservation.addSamples(series, change[0], change.slice(1).map(Number));
  reservation.take();
  applyChange(series, change);
  ctx.signalKeyEvent(series.ks, ctx.db, args.buf, args.starts[1], args.ends[1], null);
  ctx.countChanges();
  reply.ok();
}
