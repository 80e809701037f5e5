/** The commands that link and unlink series: TS.CREATERULE, TS.DELETERULE, and RENAME of a linked series. */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { arityErrorOf } from '../../engine/api/command-error.ts';
import type { CommandSpec } from '../../engine/api/command-spec.ts';
import { longAt } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { EVENT_CLASS, keyEvents } from '../../storage/keyspace/key-events.ts';
import { aggregatorOf } from './aggregate.ts';
import { type Change, changeSeries, Reservation } from './linked-changes.ts';
import { linkedKeyCheck, requireWriteAccess } from './linked-rights.ts';
import {
  findDestination,
  findSeries,
  findSource,
  peekSeries,
  requireSeries,
  type Series,
  seriesAt,
  seriesError,
} from './series-access.ts';
import { MAX_TIMESTAMP } from './series-arguments.ts';
import { MAX_LINKED_KEY_BYTES, MAX_RULES, type RuleDefinition } from './series-links.ts';
import { ROOT } from './series-root.ts';

const EVENT = keyEvents(EVENT_CLASS.module, [
  ...(['ts.createrule:src', 'ts.createrule:dest', 'ts.deleterule:src', 'ts.deleterule:dest'] as const),
]);

/** Returns key argument `arg` as the key of a linked series. */
function linkedKey(args: Args, arg: number): string {
  if (args.length(arg) <= MAX_LINKED_KEY_BYTES) return args.text(arg);
  throw seriesError(`the keys of a compaction rule can have at most ${MAX_LINKED_KEY_BYTES} bytes`);
}

/** Returns the keys of the destinations of a series' rules, with the destination if the rule is active. */
export function destinationsOf(ctx: CommandContext, { store, root }: Series, key: string): [string, Series | null][] {
  const names = store.links.rulesOf(root).map((rule) => store.links.destinationOf(rule));
  return names.map((name) => [name, findDestination(ctx, key, name)]);
}

/** Returns true if the series with this key is the source of an active rule. */
export function hasActiveRule(ctx: CommandContext, series: Series, key: string): boolean {
  return destinationsOf(ctx, series, key).some(([, active]) => active !== null);
}

/** Returns the key of a series' source and that source, or null unless it has an active rule for the series. */
export function sourceOf(ctx: CommandContext, { store, root }: Series, key: string): [string, Series] | null {
  const name = store.links.sourceOf(root);
  const source = name === null ? null : findSource(ctx, name, key);
  return source === null ? null : [name!, source];
}

function parseRule(args: Args): RuleDefinition {
  if (args.count < 6 || args.count > 7) throw arityErrorOf(args);
  const duration = longAt(args, 5);
  if (!args.equalsIgnoreCase(3, 'aggregation') || Number.isNaN(duration))
    throw seriesError("Couldn't parse AGGREGATION");
  const aggregator = aggregatorOf(args.textPrefix(4, 16));
  if (aggregator === undefined) throw seriesError('Unknown aggregation type');
  if (duration <= 0) throw seriesError('bucketDuration must be greater than zero');
  const alignment = args.count === 7 ? longAt(args, 6) : 0;
  if (!(alignment >= 0 && alignment <= MAX_TIMESTAMP)) throw seriesError("Couldn't parse alignTimestamp");
  return { aggregator, duration: Math.min(duration, MAX_TIMESTAMP), alignment };
}

export function tsCreaterule(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const { aggregator, duration, alignment } = parseRule(args);
  const [from, to] = [linkedKey(args, 1), linkedKey(args, 2)];
  if (from === to) throw seriesError('the source key and destination key should be different');
  const source = requireSeries(ctx, ctx.findWrite(1));
  const destination = requireSeries(ctx, ctx.findWrite(2));
  const [sourceRules, destinationRules] = [destinationsOf(ctx, source, from), destinationsOf(ctx, destination, to)];
  // A record may come from Redis, which has deleted links that have become active again here.
  if (!ctx.isRecord) {
    if (sourceOf(ctx, source, from) !== null) throw seriesError('the source key already has a source rule');
    if (sourceOf(ctx, destination, to) !== null) throw seriesError('the destination key already has a src rule');
    if (destinationRules.some(([, active]) => active !== null))
      throw seriesError('the destination key already has a dst rule');
  }
  if (sourceRules.filter(([name, active]) => active !== null && name !== to).length >= MAX_RULES)
    throw seriesError(`a series can have at most ${MAX_RULES} compaction rules`);
  const reservation = new Reservation(ctx);
  for (const ks of new Set([source.ks, destination.ks])) reservation.addLinks(ks, MAX_RULES / 2);
  reservation.take();
  // Remove the inactive links of both series, so that none can become active again and form a chain of rules.
  for (const [name, active] of sourceRules) if (active === null) changeSeries(ctx, source, from, ['UNRULE', name]);
  for (const [name] of destinationRules) changeSeries(ctx, destination, to, ['UNRULE', name]);
  if (source.store.links.sourceOf(source.root) !== null) changeSeries(ctx, source, from, ['SOURCE']);
  changeSeries(ctx, source, from, ['RULE', to, aggregator, duration, alignment], EVENT['ts.createrule:src']);
  changeSeries(ctx, destination, to, ['SOURCE', from], EVENT['ts.createrule:dest']);
  ctx.records.journalInstead();
  ctx.countChanges();
  reply.ok();
}

/** TS.DELETERULE also removes a rule that is not active. */
export function tsDeleterule(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const source = requireSeries(ctx, ctx.findWrite(1));
  const [from, to] = [args.text(1), args.text(2)];
  const entry = ctx.findWrite(2);
  if (source.store.links.findRule(source.root, to) === undefined) throw seriesError('compaction rule does not exist');
  const destination = seriesAt(ctx.ks, entry);
  changeSeries(ctx, source, from, ['UNRULE', to], EVENT['ts.deleterule:src']);
  if (destination?.store.links.sourceOf(destination.root) === from)
    changeSeries(ctx, destination, to, ['SOURCE'], EVENT['ts.deleterule:dest']);
  ctx.records.journalInstead();
  ctx.countChanges();
  reply.ok();
}

/** CommandSpec.usesLinkedKeys of RENAME and TS.INFO: true if key argument 1 is a series with a source or a rule. */
export function hasLinks(ctx: CommandContext, args: Args): boolean {
  const series = peekSeries(ctx, args, 1);
  const word = (index: number): number => series!.store.arena.word(series!.root, index);
  return series !== null && (word(ROOT.rules) !== 0 || word(ROOT.source) !== 0);
}

/** Returns the changes that the other ends of its active rules need if the series of key argument 1 is renamed. */
function changesOfRename(ctx: CommandContext, args: Args): [key: string, change: Change][] {
  const from = args.text(1);
  const series = findSeries(ctx, from);
  if (series === null) return [];
  const source = sourceOf(ctx, series, from);
  const destinations = destinationsOf(ctx, series, from).filter(([, active]) => active !== null);
  if (source === null && destinations.length === 0) return [];
  const to = linkedKey(args, 2);
  const mayWrite = linkedKeyCheck(ctx, args);
  const reservation = new Reservation(ctx);
  for (const [name, peer] of [...destinations, ...(source === null ? [] : [source])]) {
    requireWriteAccess(ctx, mayWrite, name);
    reservation.addLinks(peer!.ks, 1);
  }
  reservation.take();
  const changes = destinations.map(([name]): [string, Change] => [name, ['SOURCE', to]]);
  if (source !== null) changes.push([source[0], ['RENAME', from, to]]);
  return changes.filter(([name]) => name !== to && name !== from);
}

/** Extends RENAME or RENAMENX, so that the rules of a renamed series stay active. */
export function withRenamedLinks(spec: CommandSpec): CommandSpec {
  return {
    ...spec,
    usesLinkedKeys: hasLinks,
    run(ctx, args, reply, prepared) {
      if (ctx.origin.hasClosedRecords || !hasLinks(ctx, args)) return spec.run!(ctx, args, reply, prepared);
      const changes = changesOfRename(ctx, args);
      spec.run!(ctx, args, reply, prepared);
      if (ctx.dirty === 0) return;
      // Within one shard the command is its own record, but that needs saying while all shards are latched.
      if (ctx.shardOfArg[1] === ctx.shardOfArg[2]) {
        const record = ctx.records.journalInstead().start(ctx, ctx.space(1), ctx.db, 3);
        record.argText('RENAME');
        for (const arg of [1, 2]) record.arg(args.buf, args.starts[arg], args.ends[arg]);
      }
      for (const [name, change] of changes) changeSeries(ctx, findSeries(ctx, name)!, name, change);
    },
  };
}

/** Extends MOVE, so that it refuses to take a series away from the other end of an active rule. */
export function withGuardedLinks(spec: CommandSpec): CommandSpec {
  return {
    ...spec,
    usesLinkedKeys: (ctx, args) => !ctx.isRecord && hasLinks(ctx, args),
    run(ctx, args, reply, prepared) {
      if (ctx.isRecord || !hasLinks(ctx, args)) return spec.run!(ctx, args, reply, prepared);
      const key = args.text(1);
      const series = findSeries(ctx, key);
      if (series !== null && (sourceOf(ctx, series, key) !== null || hasActiveRule(ctx, series, key)))
        throw seriesError('MOVE would stop a compaction rule of this series. Use TS.DELETERULE first');
      spec.run!(ctx, args, reply, prepared);
      // The command is its own record, but that needs saying while all shards are latched.
      if (ctx.dirty === 0 || ctx.hasExplicitEffects) return;
      const record = ctx.effect(1, 3);
      record.argText('MOVE');
      for (const arg of [1, 2]) record.arg(args.buf, args.starts[arg], args.ends[arg]);
    },
  };
}
