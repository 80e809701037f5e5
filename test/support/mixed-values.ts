/** Generates values of every data type from a seed, with mixed element lengths and all RDB string encodings. */
import { createHash } from 'node:crypto';
import '../../src/features/list.ts';
import { DATA_TYPES } from '../../src/storage/keyspace/data-type-table.ts';
import { SeededChoice } from '../e2e/differential/seeded-choice.ts';

export type Words = (string | number)[];

/** An expiry time that no test reaches, as Unix time in milliseconds. */
export const FAR_FUTURE_MS = 4_000_000_000_000;
const POOL_BYTES = 1 << 20;
const ELEMENTS_PER_COMMAND = 100;

/** The replies of TYPE for all registered data types. */
export const TYPE_NAMES = ['string', ...DATA_TYPES.flatMap((type) => type?.name ?? [])];

/** A seeded source of lengths and strings. Strings have one byte per character. */
export class MixedValues extends SeededChoice {
  private readonly binaryPool: string;
  private readonly textPool: string;

  constructor(seed: number) {
    super(seed);
    const pool = createHash('shake128', { outputLength: POOL_BYTES }).update(String(seed)).digest();
    this.binaryPool = pool.toString('latin1');
    this.textPool = pool.toString('base64');
  }

  /** Returns a log-uniform integer from `min` to `max`: every order of magnitude is equally likely. */
  length(min: number, max: number): number {
    return Math.floor(min * ((max + 1) / min) ** this.fraction());
  }

  /** Returns ASCII text that needs no escaping in JSON. A quarter of the texts compress well. */
  text(bytes: number, pool = this.textPool): string {
    const start = this.between(0, POOL_BYTES / 2);
    const period = this.chance(0.25) ? 7 : POOL_BYTES / 2;
    return ''.padEnd(bytes, pool.slice(start, start + Math.min(bytes, period)));
  }

  /** Returns arbitrary bytes. Half of the short strings are integers, for which RDB has separate encodings. */
  binary(bytes: number): string {
    if (bytes > 0 && bytes < 12 && this.chance(0.5)) return String(this.between(0, 10 ** bytes));
    return this.text(bytes, this.binaryPool);
  }

  /** Returns the commands that create a value of `count` elements of about `bytes` each. Throws for an unknown type. */
  value(type: string, key: string, count: number, bytes: number): Words[] {
    const build = BUILDERS[type];
    if (build === undefined) throw new Error(`add the data type ${type} to BUILDERS in mixed-values.ts`);
    const lengths = Array.from({ length: count }, () => this.between(bytes >> 1, bytes + (bytes >> 1)));
    return build(this, key, lengths);
  }
}

type Builder = (random: MixedValues, key: string, lengths: number[]) => Words[];

/** Returns a builder for a command that takes any number of elements after the key. */
function variadic(command: string, element: (random: MixedValues, bytes: number, n: number) => Words): Builder {
  return (random, key, lengths) => {
    const commands: Words[] = [];
    lengths.forEach((bytes, n) => {
      if (n % ELEMENTS_PER_COMMAND === 0) commands.push([command, key]);
      commands.at(-1)!.push(...element(random, bytes, n));
    });
    return commands;
  };
}

const hashFields = variadic('HSET', (random, bytes, n) => [`f${n}`, random.binary(bytes)]);
const bloomItems = variadic('BF.MADD', (random) => [random.binary(12)]);
const sum = (lengths: number[]): number => lengths.reduce((total, bytes) => total + bytes, 0);

const BUILDERS: Readonly<Record<string, Builder>> = {
  string: (random, key, lengths) => [['SET', key, random.binary(sum(lengths))]],
  list: variadic('RPUSH', (random, bytes) => [random.binary(bytes)]),
  set: variadic('SADD', (random, bytes, n) => [bytes < 8 ? n * 997 : random.binary(bytes)]),
  zset: variadic('ZADD', (random, bytes, n) => [n % 2 ? n : random.fraction(), random.binary(bytes)]),
  array: variadic('ARMSET', (random, bytes, n) => [n % 3 ? n : n * 1e9, random.binary(bytes)]),
  hash: (random, key, lengths) => [
    ...hashFields(random, key, lengths),
    ...(random.chance(0.5) ? [['HPEXPIREAT', key, FAR_FUTURE_MS + lengths[0], 'FIELDS', 1, 'f0']] : []),
  ],
  stream: (random, key, lengths) => [
    ...lengths.map((bytes, n) => ['XADD', key, `${n + 1}-1`, `f${n % 2}`, random.binary(bytes)]),
    ['XGROUP', 'CREATE', key, 'group', 0],
    ['XREADGROUP', 'GROUP', 'group', 'consumer', 'COUNT', 3, 'STREAMS', key, '>'],
  ],
  'ReJSON-RL': (random, key, lengths) => {
    const members = lengths.map((bytes, n) => `"m${n}":[${n},"${random.text(bytes)}"]`);
    return [['JSON.SET', key, '$', sum(lengths) < 4 ? random.between(0, 70_000) : `{${members.join()}}`]];
  },
  'MBbloom--': (random, key, lengths) => [
    ['BF.RESERVE', key, 0.01, 1 + (sum(lengths) >> 1)],
    ...bloomItems(random, key, lengths),
  ],
  MBbloomCF: (random, key, lengths) => [
    ['CF.RESERVE', key, 4 + (sum(lengths) >> 1), 'EXPANSION', 2],
    ...lengths.map(() => ['CF.ADD', key, random.binary(12)]),
  ],
  'CMSk-TYPE': (random, key, lengths) => [
    ['CMS.INITBYDIM', key, 1 + (sum(lengths) >> 4), 4],
    ...variadic('CMS.INCRBY', (_, bytes) => [random.binary(12), bytes])(random, key, lengths),
  ],
  'TopK-TYPE': (random, key, lengths) => [
    ['TOPK.RESERVE', key, Math.min(lengths.length, 1000), lengths.length, 2, 0.9],
    ...variadic('TOPK.ADD', (_, bytes) => [random.binary(bytes)])(random, key, lengths),
  ],
  'TDIS-TYPE': (random, key, lengths) => [
    ['TDIGEST.CREATE', key, 'COMPRESSION', Math.min(1 + (sum(lengths) >> 7), 1000)],
    ...variadic('TDIGEST.ADD', () => [random.fraction()])(random, key, lengths),
  ],
  trietype0: (random, key, lengths) =>
    lengths.map((bytes, n) => ['FT.SUGADD', key, `${n} ${random.text(8)}`, n + 1, 'PAYLOAD', random.text(bytes + 1)]),
  'TSDB-TYPE': (random, key, lengths) => [
    ['TS.CREATE', key, 'ENCODING', random.one(['COMPRESSED', 'UNCOMPRESSED']), 'LABELS', 'size', lengths.length],
    ...lengths.map((bytes, n) => ['TS.ADD', key, 1000 * n + (bytes % 1000), n % 2 ? bytes : random.fraction()]),
  ],
  vectorset: (random, key, lengths) => {
    const quantization = random.one(['NOQUANT', 'Q8', 'BIN']);
    const dimensions = random.length(2, 32);
    return lengths.map((bytes, n) => [
      ...['VADD', key, 'FP32', randomVector(random, dimensions), `e${n}`, quantization],
      ...(bytes > 8 ? ['SETATTR', `{"a":"${random.text(bytes)}"}`] : []),
    ]);
  },
};

/** Returns the bytes of a FLOAT32 vector. */
function randomVector(random: SeededChoice, dimensions: number): string {
  const vector = new Float32Array(dimensions).map(() => random.fraction() - 0.5);
  return Buffer.from(vector.buffer).toString('latin1');
}
