/** Extrapolates a random sample of keys to the memory of each key prefix. A prefix ends in a colon. */

const MAX_ROWS = 20;
const MAX_DEPTH = 4;
const MAX_PREFIX_BYTES = 200;
/**
 * A longer prefix gets a row of its own if it has this many keys, and this share of the sample. So `app:user:` is told
 * from `app:cart:`, but `user:17:` is not told from `user:18:`.
 */
const MIN_KEYS = 20;
const MIN_SHARE = 0.02;

export interface MeasuredKey {
  readonly db: number;
  /** Each character is one byte. */
  readonly name: string;
  readonly bytes: number;
  /** True for a string that was given to the compressor. */
  readonly isOffered: boolean;
  readonly compressedBytes: number;
}

/** Estimates for all keys of a group, except `sampledKeys`, which tells how reliable they are. */
export interface GroupMemory {
  readonly sampledKeys: number;
  readonly keys: number;
  readonly bytes: number;
  readonly savedBytes: number;
}

export interface PrefixRow extends GroupMemory {
  readonly db: number;
  /** The prefix, or '' for names without one. A key belongs only to the row with its longest prefix. */
  readonly prefix: string;
}

export interface PrefixMemory {
  /** The largest groups, largest first. */
  readonly rows: readonly PrefixRow[];
  /** The sum of all other groups, or null if there are none. */
  readonly rest: GroupMemory | null;
  readonly sampledKeys: number;
  /** True if compression is on. The sizes are then the compressed sizes, and no saving is estimated. */
  readonly isCompressed: boolean;
}

/** Returns the prefixes of a name, shortest first. */
function prefixesOf(name: string): string[] {
  const segments = name.slice(0, MAX_PREFIX_BYTES).split(':').slice(0, -1).slice(0, MAX_DEPTH);
  return segments.map((_, i) => `${segments.slice(0, i + 1).join(':')}:`);
}

function sum<T>(items: readonly T[], numberOf: (item: T) => number): number {
  return items.reduce((total, item) => total + numberOf(item), 0);
}

/** Returns the bytes that compression saves in `keys`, at the rate of those that are `measured`, if it has any. */
function savedBytesOf(keys: readonly MeasuredKey[], measured: ReadonlySet<MeasuredKey>): number {
  const strings = keys.filter(({ isOffered }) => isOffered);
  const late = strings.filter((key) => measured.has(key));
  const basis = late.length > 0 ? late : strings;
  const saved = sum(basis, ({ bytes, compressedBytes }) => bytes - compressedBytes);
  return saved > 0 ? (saved / sum(basis, ({ bytes }) => bytes)) * sum(strings, ({ bytes }) => bytes) : 0;
}

/**
 * Groups a sample of `totalKeys` keys. `sample` must be in the order of compression: as in the estimate for the whole
 * server, the first half of its strings only trains the compressor.
 */
export function groupByPrefix(sample: readonly MeasuredKey[], totalKeys: number): Pick<PrefixMemory, 'rows' | 'rest'> {
  const counts = new Map<string, number>();
  for (const { db, name } of sample)
    for (const prefix of prefixesOf(name)) counts.set(`${db} ${prefix}`, (counts.get(`${db} ${prefix}`) ?? 0) + 1);
  const enough = Math.max(MIN_KEYS, MIN_SHARE * sample.length);
  const prefixOf = ({ db, name }: MeasuredKey): string =>
    prefixesOf(name).findLast((prefix, depth) => depth === 0 || counts.get(`${db} ${prefix}`)! >= enough) ?? '';

  const strings = sample.filter(({ isOffered }) => isOffered);
  const measured = new Set(strings.slice(strings.length >> 1));
  const scale = totalKeys / sample.length;
  const memoryOf = (keys: readonly MeasuredKey[]): GroupMemory => ({
    sampledKeys: keys.length,
    keys: Math.round(scale * keys.length),
    bytes: Math.round(scale * sum(keys, ({ bytes }) => bytes)),
    savedBytes: Math.round(scale * savedBytesOf(keys, measured)),
  });

  const groups = [...Map.groupBy(sample, (key) => `${key.db} ${prefixOf(key)}`).values()]
    .map((keys) => ({ keys, row: { db: keys[0].db, prefix: prefixOf(keys[0]), ...memoryOf(keys) } }))
    .sort((a, b) => b.row.bytes - a.row.bytes);
  const others = groups.slice(MAX_ROWS).flatMap(({ keys }) => keys);
  return { rows: groups.slice(0, MAX_ROWS).map(({ row }) => row), rest: others.length > 0 ? memoryOf(others) : null };
}
