/**
 * Copies and compares the compaction rules of time series. Redis omits rules from DUMP payloads, and RESTORE drops
 * them. So the rules of such a source are read with TS.INFO and added to its payloads, and such a target gets them with
 * TS.CREATERULE once it has all series.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { quoteWord } from '../../config/settings-words.ts';
import { runToEnd } from '../../env/pauses.ts';
import { Aggregate, aggregatorOf, bucketStart } from '../../features/time-series/aggregate.ts';
import type { Sample } from '../../features/time-series/gorilla.ts';
import { inferState } from '../../features/time-series/saved-buckets.ts';
import { MAX_LINKED_KEY_BYTES, MAX_RULES, type RuleDefinition } from '../../features/time-series/series-links.ts';
import { type SeriesStore, seriesStoreOf } from '../../features/time-series/series-store.ts';
import { TIME_SERIES_TYPE } from '../../features/time-series/series-type.ts';
import type { Reply } from '../../resp/reply-decoder.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { member } from './command-copy.ts';
import { keyName, type Omissions } from './omissions.ts';
import { type KeyBatch, MigrateError, type Peer, type Words } from './peer.ts';

/** Servers round differently, so two results within this relative difference count as equal. */
const TOLERANCE = 1e-9;
const NO_SERIES = /does not exist|not a TSDB key|WRONGTYPE/;
/** The aggregators whose result is all their state, and is named like the field of Aggregate that holds it. */
const SELF_CONTAINED = ['sum', 'min', 'max', 'first', 'last', 'count'] as const;

interface ShownRule extends RuleDefinition {
  readonly destination: string;
  /** The reply to TS.GET destination LATEST: the result of the open bucket if it has samples. */
  readonly latest: Sample | null;
}

/** Both ends of the rules of one series, as a server shows them. */
interface Links {
  readonly source: string | null;
  readonly rules: readonly ShownRule[];
}

/** Like `Peer.askAll`, but a series that has been deleted or replaced meanwhile gives a reply without items. */
async function askAboutSeries(peer: Peer, commands: readonly Words[]): Promise<Reply[]> {
  const replies = await peer.tryAll(commands);
  const failed = replies.findIndex(({ kind, text }) => kind === 'error' && !NO_SERIES.test(text));
  if (failed >= 0) throw peer.refusal(commands[failed][0], replies[failed]);
  return replies;
}

/** Returns the links of each series in the batch. Throws MigrateError. */
export async function readLinks(peer: Peer, { db, keys }: KeyBatch): Promise<Links[]> {
  await peer.select(db);
  const infos = await askAboutSeries(
    peer,
    keys.map((key) => ['TS.INFO', key]),
  );
  const rules = infos.map((info) => member(info, 'rules').items.map(({ items }) => items.map(({ text }) => text)));
  const latest = (
    await askAboutSeries(
      peer,
      rules.flat().map(([key]) => ['TS.GET', key, 'LATEST']),
    )
  ).values();
  return infos.map((info, i) => {
    const source = member(info, 'sourceKey');
    return {
      source: source.kind === 'nil' ? null : source.text,
      rules: rules[i].map(([destination, duration, name, alignment = '0']) => {
        const aggregator = aggregatorOf(name);
        if (aggregator === undefined) throw unsupported(db, keys[i], `the aggregator ${quoteWord(name)}`);
        const [timestamp, value] = latest
          .next()
          .value!.items.map(({ text }) => Number(text.replace('inf', 'Infinity')));
        const definition = { aggregator, duration: Number(duration), alignment: Number(alignment) };
        return { destination, ...definition, latest: timestamp === undefined ? null : { timestamp, value } };
      }),
    };
  });
}

function unsupported(db: number, key: string, what: string): MigrateError {
  return new MigrateError(
    `The compaction rules of ${keyName(db, key)} cannot be moved: Skein does not support ${what}.`,
  );
}

/** Returns a function that gives a loaded series these links, or null if there are none. Throws MigrateError. */
export function linker(
  db: number,
  key: string,
  { source, rules }: Links,
): ((ks: Keyspace, root: Handle) => void) | null {
  if (source === null && rules.length === 0) return null;
  if (rules.length > MAX_RULES) throw unsupported(db, key, `more than ${MAX_RULES} rules`);
  if ([source ?? '', ...rules.map(({ destination }) => destination)].some((name) => name.length > MAX_LINKED_KEY_BYTES))
    throw unsupported(db, key, `linked keys of more than ${MAX_LINKED_KEY_BYTES} bytes`);
  return (ks, root) => {
    const store = seriesStoreOf(ks);
    store.links.clear(root);
    store.links.setSource(root, source);
    for (const rule of rules) {
      const state = runToEnd(inferState(store, root, rule, openBucketOf(store, root, rule)));
      store.links.putRule(root, rule.destination, rule, state);
    }
  };
}

/**
 * Rebuilds the open bucket of a rule from the samples. These may not be the ones that the rule has seen, because of the
 * retention period or because the rule is newer. The result that the source shows therefore takes precedence.
 */
function openBucketOf(store: SeriesStore, root: Handle, rule: ShownRule): Aggregate {
  const open = new Aggregate();
  const last = store.lastTimestamp(root);
  const start = bucketStart(rule, last);
  if (last < 0 || rule.latest?.timestamp !== start) return open;
  open.open(start);
  open.follow(store.findSample(root, 0, start - 1, true, (_, value) => !Number.isNaN(value)));
  store.forEachSample(root, start, last, (timestamp, value) => open.add(timestamp, value));
  const field = SELF_CONTAINED.find((name) => name === rule.aggregator);
  if (field !== undefined) open[field] = rule.latest.value;
  return open;
}

/** Returns a text that is equal for two loaded series if their links are, apart from the open buckets. */
export function linksText(ks: Keyspace, root: Handle): string {
  const { links } = seriesStoreOf(ks);
  const rules = links.rulesOf(root).map((rule) => wordsOf({ ...rule, destination: links.destinationOf(rule) }));
  return JSON.stringify([links.sourceOf(root), rules.sort()]);
}

/** Returns the arguments of TS.CREATERULE after the source. */
function wordsOf({ destination, aggregator, duration, alignment }: Omit<ShownRule, 'latest'>): string[] {
  return [destination, 'AGGREGATION', aggregator, String(duration), String(alignment)];
}

function isSameResult(one: Sample | null, other: Sample | null): boolean {
  if (one === null || other === null || one.timestamp !== other.timestamp) return one === other;
  return Object.is(one.value, other.value) || Math.abs(one.value - other.value) <= TOLERANCE * Math.abs(one.value);
}

interface Ends {
  readonly source: Peer;
  readonly target: Peer;
  readonly omissions: Omissions;
}

/**
 * Creates the rules that the target lacks, and compares those of the series in the batch. Returns the number of rules.
 * The target must have all series, and writes at the source must be paused. Throws MigrateError if the rules differ.
 */
export async function completeRules({ source, target, omissions }: Ends, batch: KeyBatch): Promise<number> {
  const { db, keys } = batch;
  const wanted = await readLinks(source, batch);
  let present = await readLinks(target, batch);
  const ruleAt = (i: number, { destination }: ShownRule) =>
    present[i].rules.find((one) => one.destination === destination);
  const creations = wanted.flatMap(({ rules }, i) =>
    rules.filter((rule) => ruleAt(i, rule) === undefined).map((rule) => ['TS.CREATERULE', keys[i], ...wordsOf(rule)]),
  );
  await target.writeAll(creations);
  if (creations.length > 0) present = await readLinks(target, batch);
  for (const [i, { rules }] of wanted.entries()) {
    if (!isDeepStrictEqual(rules.map(wordsOf).sort(), present[i].rules.map(wordsOf).sort()))
      throw new MigrateError(`The target differs from the source in the compaction rules of ${keyName(db, keys[i])}.`);
    for (const rule of rules)
      if (!isSameResult(rule.latest, ruleAt(i, rule)!.latest)) omissions.recordOpenBucket(db, rule.destination);
  }
  return wanted.reduce((sum, { rules }) => sum + rules.length, 0);
}

/** Runs `completeRules` for all series of the source. */
export async function completeAllRules(ends: Ends): Promise<number> {
  let rules = 0;
  for await (const batch of ends.source.scan('Comparing compaction rules', 'TYPE', TIME_SERIES_TYPE.name))
    rules += await completeRules(ends, batch);
  return rules;
}
