/** The handlers of the CF commands, except CF.SCANDUMP and CF.LOADCHUNK. */
import { NEVER_FITS } from '../../../engine/api/budget.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { arityErrorOf } from '../../../engine/api/command-error.ts';
import type { DataHandler } from '../../../engine/api/command-spec.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { reserveRecord } from '../../../engine/api/long-records.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { EVENT_CLASS, keyEvents } from '../../../storage/keyspace/key-events.ts';
import { NOT_FOUND, record } from '../../bloom/filter-handlers.ts';
import { MAX_SKETCH_BYTES, Sketch } from '../sketch.ts';
import {
  createSketch,
  fail,
  findSketch,
  integerAt,
  replyInfo,
  reserveSketch,
  signalChange,
  TOO_LARGE,
} from '../sketch-access.ts';
import { type SketchCells, SketchDraft } from '../sketch-draft.ts';
import {
  CUCKOO,
  CuckooFilter,
  type CuckooHeader,
  ceilPowerOfTwo,
  cuckooShape,
  headerOf,
  MAX,
  maxInsertionWork,
} from './cuckoo-filter.ts';
import { type CuckooParameters, RECORD_DEFAULTS } from './cuckoo-settings.ts';
import { CUCKOO_TYPE } from './cuckoo-type.ts';

const INSERTIONS = ['cf.add', 'cf.addnx', 'cf.insert', 'cf.insertnx'] as const;
type Insertion = (typeof INSERTIONS)[number];
const EVENT = keyEvents(EVENT_CLASS.module, [...INSERTIONS, 'cf.reserve', 'cf.del', 'cf.compact'] as const);
export const EXISTS = 'ERR item exists';
const MAX_EXPANSIONS = 'Maximum expansions reached';
/** The outcomes of inserting an item, as CF.INSERTNX reports them. */
const OUTCOME = { added: 1, known: 0, full: -1 } as const;

// ---- creating a filter

const RESERVE_OPTIONS = [
  ['bucketsize', 'bucketSize', 1],
  ['maxiterations', 'iterations', 1],
  ['expansion', 'expansion', 0],
] as const;

/** Returns the defaults for omitted parameters. Skein's records ignore the settings (Writer.isForeign). */
function defaultsOf({ isRecord, origin, settings }: CommandContext): CuckooParameters {
  if (isRecord && !origin.isForeign) return RECORD_DEFAULTS;
  return {
    capacity: settings.number('cf-initial-size'),
    bucketSize: settings.number('cf-bucket-size'),
    iterations: settings.number('cf-max-iterations'),
    expansion: settings.number('cf-expansion-factor'),
  };
}

/** Fails if a capacity is out of range. A record may come from a server with a smaller default bucket size. */
function checkCapacity(ctx: CommandContext, capacity: number, bucketSize: number, minimum: string): void {
  if (capacity < (ctx.isRecord ? 1 : 2 * bucketSize) || capacity > MAX.capacity)
    fail(`Capacity must be in the range [${minimum}, ${MAX.capacity}]`);
}

function newHeader({ capacity, bucketSize, iterations, expansion }: CuckooParameters): CuckooHeader {
  const buckets = ceilPowerOfTwo(Math.max(Math.floor(capacity / bucketSize), 2));
  return { filters: 1, buckets, items: 0, deletes: 0, bucketSize, iterations, expansion: ceilPowerOfTwo(expansion) };
}

function createFilter(ctx: CommandContext, parameters: CuckooParameters): Sketch {
  return createSketch(ctx, CUCKOO_TYPE, cuckooShape(newHeader(parameters)));
}

/** Journals a CF.RESERVE with all parameters, because the settings may differ in a replay. */
function recordReserve(ctx: CommandContext, parameters: CuckooParameters): void {
  const options = RESERVE_OPTIONS.flatMap(([word, name]) => [word.toUpperCase(), parameters[name]]);
  record(ctx, 'cf.reserve', [Math.max(parameters.capacity, 2 * parameters.bucketSize), ...options]);
}

export function cfReserve(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count % 2 === 0) throw arityErrorOf(args);
  const parameters = { ...defaultsOf(ctx), capacity: integerAt(args, 2, 'Bad capacity') };
  for (let arg = 3; arg < args.count; arg += 2) {
    const option = RESERVE_OPTIONS.find(([word]) => args.equalsIgnoreCase(arg, word));
    if (option === undefined && ctx.isRecord) continue;
    const [word, name, min] = option ?? fail(ERR.SYNTAX);
    const value = (parameters[name] = integerAt(args, arg + 1, `Couldn't parse ${word.toUpperCase()}`));
    if (value < min || value > MAX[name])
      fail(`${word.toUpperCase()}: value must be in the range [${min}, ${MAX[name]}]`);
  }
  checkCapacity(ctx, parameters.capacity, parameters.bucketSize, '2 * BUCKETSIZE');
  if (findSketch(ctx, CUCKOO_TYPE, 'write') !== null) fail(EXISTS);
  createFilter(ctx, parameters);
  ctx.signalModified(1, EVENT['cf.reserve']);
  recordReserve(ctx, parameters);
  reply.ok();
}

// ---- inserting

function parseInsert(args: Args): { firstItem: number; mayCreate: boolean; capacity?: number } {
  let mayCreate = true;
  let capacity: number | undefined;
  for (let arg = 2; arg < args.count - 1; arg++) {
    if (args.equalsIgnoreCase(arg, 'items')) return { firstItem: arg + 1, mayCreate, capacity };
    if (args.equalsIgnoreCase(arg, 'nocreate')) mayCreate = false;
    else if (args.equalsIgnoreCase(arg, 'capacity')) capacity = integerAt(args, ++arg, 'Bad capacity');
    else fail(ERR.SYNTAX);
  }
  throw arityErrorOf(args);
}

/** Inserts the selected item, and adds a sub-filter if necessary. Returns an OUTCOME, or an error with no change. */
function insertItem(ctx: CommandContext, filter: CuckooFilter<SketchCells>, onlyNew: boolean): number | string {
  if (onlyNew && filter.has()) return OUTCOME.known;
  if (filter.insert()) return OUTCOME.added;
  const { sketch } = filter;
  const bytes = filter.grownBytes();
  if (bytes === sketch.bytes) return OUTCOME.full;
  if (sketch.get(CUCKOO.filters) === MAX.filters) return MAX_EXPANSIONS;
  if (bytes > MAX_SKETCH_BYTES) return TOO_LARGE;
  if (bytes > ctx.budget.maxValueBytes(ctx.ks)) return NEVER_FITS;
  if (sketch instanceof Sketch && !reserveSketch(ctx, { bytes }, bytes - sketch.bytes)) return ERR.OOM;
  filter.grow();
  filter.insert();
  return OUTCOME.added;
}

/**
 * Throws BudgetError, and changes nothing, if inserting the items needs too much work. `found` is null for a new
 * filter.
 */
function checkWork(
  ctx: CommandContext,
  found: Sketch | null,
  parameters: CuckooParameters,
  firstItem: number,
  onlyNew: boolean,
): void {
  const { args, budget } = ctx;
  const header = found === null ? newHeader(parameters) : headerOf(found);
  if (budget.allows(maxInsertionWork(header, args.count - firstItem))) return;
  const draft = new CuckooFilter(new SketchDraft(found ?? cuckooShape(header), budget), budget);
  for (let arg = firstItem; arg < args.count; arg++) {
    budget.spend(0);
    draft.select(args.buf, args.starts[arg], args.ends[arg]);
    if (typeof insertItem(ctx, draft, onlyNew) === 'string') return;
  }
}

/**
 * Inserts the items in order and writes the reply. An item that gets an error ends the command. Returns the index of
 * that item's argument, or else the number of arguments, and how many items were added.
 */
function insertItems(ctx: CommandContext, sketch: Sketch, name: Insertion, firstItem: number, reply: ReplyWriter) {
  const { buf, starts, ends, count } = ctx.args;
  const filter = new CuckooFilter(sketch, ctx.budget);
  const [mark, isSingle, onlyNew] = [reply.mark(), name.startsWith('cf.add'), name.endsWith('nx')];
  let [end, added] = [firstItem, 0];
  for (; end < count; end++) {
    filter.select(buf, starts[end], ends[end]);
    const outcome = insertItem(ctx, filter, onlyNew);
    if (typeof outcome === 'string') {
      // A replay must fail as a whole, because an error inside an array would go unnoticed.
      if (ctx.isRecord) reply.rewind(mark);
      reply.error(outcome);
      break;
    }
    if (outcome === OUTCOME.added) added++;
    if (isSingle && outcome === OUTCOME.full) reply.error('Filter is full');
    else if (reply.resp === 3 && name !== 'cf.insertnx') reply.boolean(outcome === OUTCOME.added);
    else reply.integer(outcome);
  }
  if (!isSingle && !(ctx.isRecord && end < count)) reply.arrayBefore(mark, Math.min(end + 1, count) - firstItem);
  return { end, added };
}

/** Returns the handler of CF.ADD, CF.ADDNX, CF.INSERT or CF.INSERTNX. */
export function cfInsertion(name: Insertion): DataHandler {
  const isSingle = name.startsWith('cf.add');
  return (ctx, args, reply) => {
    const { firstItem, mayCreate, capacity } = isSingle ? { firstItem: 2, mayCreate: true } : parseInsert(args);
    if (capacity !== undefined) checkCapacity(ctx, capacity, defaultsOf(ctx).bucketSize, 'cf-bucket-size * 2');
    const found = findSketch(ctx, CUCKOO_TYPE, 'write');
    if (found === null && !mayCreate) fail(NOT_FOUND);
    if (found !== null && !ctx.isRecord && found.get(CUCKOO.filters) >= ctx.settings.number('cf-max-expansions'))
      fail(MAX_EXPANSIONS);
    const defaults = found === null ? defaultsOf(ctx) : RECORD_DEFAULTS;
    const parameters = capacity === undefined ? defaults : { ...defaults, capacity };
    if (args.count - firstItem > 1) checkWork(ctx, found, parameters, firstItem, name.endsWith('nx'));
    // A new filter may need two records, each of which contains the key.
    if (found === null && !reserveRecord(ctx, ctx.ks, 0, args.length(1), reply)) return;
    const sketch = found ?? createFilter(ctx, parameters);
    const { end, added } = insertItems(ctx, sketch, name, firstItem, reply);
    if (added === 0) return;
    signalChange(ctx, sketch, EVENT[name], added);
    if (found !== null && end === args.count) return;
    if (found === null) recordReserve(ctx, parameters);
    record(ctx, name, isSingle ? [] : ['ITEMS'], firstItem, end);
  };
}

// ---- removing

/** Looks up the filter. As in Redis, a key of another type is treated as a missing key. */
function findFilter(ctx: CommandContext, use: 'read' | 'write'): CuckooFilter | null {
  const h = (ctx.entry = use === 'read' ? ctx.findRead(1) : ctx.findWrite(1));
  if (h === 0 || ctx.ks.typeOf(h) !== CUCKOO_TYPE.id) return null;
  return new CuckooFilter(new Sketch(ctx.ks.arena, ctx.ks.structure(h)), ctx.budget);
}

export function cfDel(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const filter = findFilter(ctx, 'write') ?? fail('Not found');
  filter.select(args.buf, args.starts[2], args.ends[2]);
  const isRemoved = filter.remove();
  if (isRemoved) signalChange(ctx, filter.sketch, EVENT['cf.del']);
  reply.boolean(isRemoved);
}

export function cfCompact(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const filter = findFilter(ctx, 'write') ?? fail('Not found');
  filter.compact(true);
  signalChange(ctx, filter.sketch, EVENT['cf.compact']);
  reply.ok();
}

// ---- reading

/** Writes one reply per item, which is all of CF.EXISTS. */
export function cfExists(ctx: CommandContext, { buf, starts, ends, count }: Args, reply: ReplyWriter): void {
  const filter = findFilter(ctx, 'read');
  for (let arg = 2; arg < count; arg++) {
    ctx.budget.spend(1);
    filter?.select(buf, starts[arg], ends[arg]);
    reply.boolean(filter?.has() ?? false);
  }
}

export function cfMexists(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  reply.array(args.count - 2);
  cfExists(ctx, args, reply);
}

export function cfCount(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const filter = findFilter(ctx, 'read');
  filter?.select(args.buf, args.starts[2], args.ends[2]);
  reply.integer(filter?.count() ?? 0);
}

export function cfInfo(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const sketch = findSketch(ctx, CUCKOO_TYPE, 'read') ?? fail(NOT_FOUND);
  const header = headerOf(sketch);
  replyInfo(reply, {
    Size: sketch.bytes,
    'Number of buckets': header.buckets,
    'Number of filters': header.filters,
    'Number of items inserted': header.items,
    'Number of items deleted': header.deletes,
    'Bucket size': header.bucketSize,
    'Expansion rate': header.expansion,
    'Max iterations': header.iterations,
  });
}

export function cfDebug(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const header = headerOf(findSketch(ctx, CUCKOO_TYPE, 'read') ?? fail(NOT_FOUND));
  reply.bulkText(
    `bktsize:${header.bucketSize} buckets:${header.buckets} items:${header.items} deletes:${header.deletes} ` +
      `filters:${header.filters} max_iterations:${header.iterations} expansion:${header.expansion}`,
  );
}
