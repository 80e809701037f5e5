/** Writes a large data set with every data type and every kind of index, and reads a fingerprint of it. */
import type { FieldType } from '../../../src/features/search/definitions/schema.ts';
import {
  NUMBER_BYTES,
  NUMBER_TYPES,
  type NumberType,
  roundToType,
  writeVector,
} from '../../../src/features/vectors/distances.ts';
import { FAR_FUTURE_MS, MixedValues, TYPE_NAMES, type Words } from '../../support/mixed-values.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { IMPORTERS } from './imported-values.ts';

/** Every sixteenth key is in this database. */
const OTHER_DB = 9;
const PIPELINE_BYTES = 1 << 20;
const DIMENSIONS = 8;
const BYTES_PER_INDEXED_DOCUMENT = 50_000;
/** The sizes of imported values. Only the last one exceeds the buffers of the file readers. */
const IMPORTED_BYTES = [100, 70_000, 1_200_000];
const LIBRARY = "#!lua name=lifecycle\nredis.register_function('answer', function() return 42 end)";

/** Ranges of element counts and element lengths, and the share of each type's bytes that such values get. */
const SHAPES = [
  { share: 0.02, elements: [1, 4], bytes: [1, 120] },
  { share: 0.08, elements: [1, 600], bytes: [4, 400] },
  { share: 0.1, elements: [1000, 20_000], bytes: [200, 600] },
  { share: 0.5, elements: [1, 30], bytes: [500, 70_000] },
  // These elements are longer than the 1 MiB buffers of the file readers.
  { share: 0.3, elements: [1, 1], bytes: [2_200_000, 6_000_000] },
] as const;

interface IndexedField {
  readonly type: FieldType;
  readonly options?: Words;
  readonly query: string;
}

/** Returns a FLAT and an HNSW field for a number type. The query parameter has the name of the type. */
function vectorFields(type: NumberType): [string, IndexedField][] {
  const options = [6, 'TYPE', type, 'DIM', DIMENSIONS, 'DISTANCE_METRIC', 'L2'];
  const field = (algorithm: string, filter: string): [string, IndexedField] => [
    `${algorithm}_${type}`,
    { type: 'VECTOR', options: [algorithm, ...options], query: `${filter}=>[KNN 10 @${algorithm}_${type} $${type}]` },
  ];
  // The narrow filter makes the result exact, however far the HNSW graph has been built.
  return [field('FLAT', '*'), field('HNSW', '@numeric:[0 40]')];
}

/** Returns a random vector as JSON numbers and as latin1 bytes. */
function randomVector(random: MixedValues, type: NumberType): { numbers: number[]; blob: string } {
  const divisor = type.includes('INT') ? 1 : 1000;
  const min = type === 'UINT8' ? 0 : -128;
  const numbers = Array.from({ length: DIMENSIONS }, () => random.between(min, min + 255) / divisor);
  const bytes = Buffer.alloc(DIMENSIONS * NUMBER_BYTES[type]);
  writeVector(
    bytes,
    0,
    type,
    Float64Array.from(numbers, (number) => roundToType(type, number)),
  );
  return { numbers, blob: bytes.toString('latin1') };
}

/** The compiler demands an entry for each other field type. */
const SCALAR_FIELDS: Record<Lowercase<Exclude<FieldType, 'VECTOR'>>, IndexedField> = {
  text: { type: 'TEXT', query: '@text:word7' },
  tag: { type: 'TAG', query: '@tag:{tag3}' },
  numeric: { type: 'NUMERIC', query: '@numeric:[10 +inf]' },
  geo: { type: 'GEO', query: '@geo:[10 50 60 km]' },
};
const FIELDS = { ...SCALAR_FIELDS, ...Object.fromEntries(NUMBER_TYPES.flatMap(vectorFields)) };
const INDEXES = ['HASH', 'JSON'];

export class LargeDataSet {
  /** The number of keys that were written. */
  keys = 0;
  private documents = 0;
  private readonly random: MixedValues;
  /** Commands that read what DEBUG DIGEST ignores: expiry times and consumer groups. */
  private readonly probes: Words[] = [];

  constructor(seed: number) {
    this.random = new MixedValues(seed);
  }

  /** Creates the indexes and a function library. */
  async define(client: RespClient): Promise<void> {
    await client.must('FUNCTION', 'LOAD', LIBRARY);
    for (const index of INDEXES) {
      const schema = Object.entries(FIELDS).flatMap(([name, { type, options = [] }]) => [
        ...[index === 'JSON' ? `$.${name}` : name, 'AS', name, type],
        ...options,
      ]);
      await client.must('FT.CREATE', index, 'ON', index, 'PREFIX', 1, `indexed:${index}:`, 'SCHEMA', ...schema);
    }
  }

  /** Adds keys whose names and elements have about `bytes` in total. Rejects on any error reply. */
  async add(client: RespClient, bytes: number): Promise<void> {
    await send(client, this.indexedDocuments(bytes / BYTES_PER_INDEXED_DOCUMENT));
    await this.addImported(client);
    for (const shape of SHAPES)
      for (const type of TYPE_NAMES)
        await send(client, this.values(type, shape, (shape.share * bytes) / TYPE_NAMES.length));
  }

  /** Returns replies that are equal for two servers if their data and indexes are equal. */
  async fingerprint(client: RespClient) {
    const keyspace = String(await client.must('INFO', 'keyspace'));
    const params = NUMBER_TYPES.flatMap((type) => [type, randomVector(new MixedValues(0), type).blob]);
    const options = ['NOCONTENT', 'SORTBY', 'numeric', 'DESC', 'PARAMS', params.length, ...params, 'DIALECT', 2];
    const searches = INDEXES.flatMap((index) =>
      Object.values(FIELDS).map(({ query }) => ['FT.SEARCH', index, query, ...options]),
    );
    return {
      keys: keyspace.matchAll(/:keys=(\d+)/g).reduce((sum, [, keys]) => sum + Number(keys), 0),
      searches: (await checkedPipeline(client, searches)) as [total: number, ...keys: string[]][],
      probes: await checkedPipeline(client, [...this.probes, ['FUNCTION', 'LIST', 'WITHCODE']]),
      digest: await client.must('DEBUG', 'DIGEST'),
    };
  }

  /** Adds each imported form in each size, and a copy of each Bloom filter that is made from Skein's own chunks. */
  private async addImported(client: RespClient): Promise<void> {
    for (const [form, commandsFor] of Object.entries(IMPORTERS))
      for (const bytes of IMPORTED_BYTES) {
        const key = `${form}:${this.keys++}`;
        await send(client, commandsFor(this.random, key, bytes));
        if (form === 'redis-filter') await copyFilter(client, key, `copied-filter:${this.keys++}`);
      }
  }

  private *values(type: string, shape: (typeof SHAPES)[number], bytes: number): Generator<Words> {
    const { random } = this;
    for (let n = 0, left = bytes; left > 0; n++) {
      const key = `${type}:${this.keys++}:${random.text(random.length(1, 70))}`;
      const elementBytes = Math.min(random.length(shape.bytes[0], shape.bytes[1]), Math.ceil(left));
      const elements = Math.min(random.length(shape.elements[0], shape.elements[1]), Math.ceil(left / elementBytes));
      const isElsewhere = n % 16 === 15;
      if (isElsewhere) yield ['SELECT', OTHER_DB];
      yield* random.value(type, key, elements, elementBytes);
      if (n % 3 === 0) yield ['PEXPIREAT', key, FAR_FUTURE_MS + this.keys];
      if (isElsewhere) yield ['SELECT', 0];
      if (n < 4) this.addProbes(type, key);
      left -= key.length + elements * elementBytes;
    }
  }

  private addProbes(type: string, key: string): void {
    this.probes.push(['PEXPIRETIME', key]);
    if (type === 'hash') this.probes.push(['HPEXPIRETIME', key, 'FIELDS', 1, 'f0']);
    if (type === 'stream') this.probes.push(['XPENDING', key, 'group'], ['XINFO', 'GROUPS', key]);
  }

  /** Writes each document as a hash and as JSON, in one transaction that usually spans two shards. */
  private *indexedDocuments(count: number): Generator<Words> {
    const { random } = this;
    for (let i = 0; i < count; i++, this.keys += 2) {
      const n = this.documents++;
      const geo = `${10 + random.fraction()},${50 + random.fraction()}`;
      const fields = { text: `word${n % 11} other${n % 1009}`, tag: `tag${n % 7}`, numeric: n, geo };
      const hash: Record<string, string | number> = { ...fields };
      const json: Record<string, unknown> = { ...fields };
      for (const type of NUMBER_TYPES) {
        const { numbers, blob } = randomVector(random, type);
        for (const [name] of vectorFields(type)) [hash[name], json[name]] = [blob, numbers];
      }
      yield ['MULTI'];
      yield ['HSET', `indexed:HASH:${n}`, ...Object.entries(hash).flat()];
      yield ['JSON.SET', `indexed:JSON:${n}`, '$', JSON.stringify(json)];
      yield ['EXEC'];
    }
  }
}

async function copyFilter(client: RespClient, source: string, target: string): Promise<void> {
  for (let iterator = 0; ;) {
    const [next, chunk] = (await client.must('BF.SCANDUMP', source, iterator)) as [number, string];
    if (next === 0) return;
    await client.must('BF.LOADCHUNK', target, next, chunk);
    iterator = next;
  }
}

async function checkedPipeline(client: RespClient, commands: Words[]): Promise<Reply[]> {
  const replies = await client.pipeline(commands);
  replies.forEach((reply, i) => {
    if (reply instanceof ReplyError) throw new Error(`${commands[i].slice(0, 2).join(' ')}: ${reply.message}`);
  });
  return replies;
}

/** Sends commands in pipelines of bounded size. */
async function send(client: RespClient, commands: Iterable<Words>): Promise<void> {
  const pipeline: Words[] = [];
  let bytes = 0;
  for (const command of commands) {
    pipeline.push(command);
    for (const word of command) bytes += String(word).length;
    if (bytes < PIPELINE_BYTES) continue;
    await checkedPipeline(client, pipeline.splice(0));
    bytes = 0;
  }
  await checkedPipeline(client, pipeline);
}
