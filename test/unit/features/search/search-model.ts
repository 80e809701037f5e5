/**
 * Generates random changes and queries for an index named `i`, and computes the expected results by a brute-force scan.
 * This model shares no code with the index.
 */
import { expect } from 'vitest';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';

type Word = string | number | Buffer;
type Call = (...words: Word[]) => Promise<unknown>;

export interface Document {
  readonly key: string;
  readonly title: string[];
  readonly body: string[];
  readonly tags: string[] | null;
  readonly n: number | null;
  readonly place: number[] | null;
  readonly vector: number[] | null;
}

const WORDS = ['run', 'runs', 'running', 'cat', 'cats', 'catalog', 'dog', 'fog', 'red', 'green', 'the', 'blue'];
const STEMS: Record<string, string> = { runs: 'run', running: 'run', cats: 'cat' };
const TAGS = ['a', 'b', 'ab', 'abc', 'x y'];
/** The bytes of these numbers as float32 are ASCII, so they pass through any client as text. */
const COORDINATES = [0, 2, 3, 8, 0.5];
/** With thousands of keys, postings have directories and queries take several steps. */
export const KEYS = Number(process.env['SEARCH_KEYS'] ?? 60);
export const MAX_EXPIRY_MS = 300;

const some = <T>(random: SeededChoice, list: readonly T[], max: number): T[] =>
  Array.from({ length: random.between(1, max) }, () => random.one(list));
const randomVector = (random: SeededChoice): number[] => [0, 0, 0].map(() => random.one(COORDINATES));
const blobOf = (vector: number[]): Buffer => Buffer.from(Float32Array.from(vector).buffer);

export function createIndex(isJson: boolean): string[] {
  const fields = {
    title: 'TEXT NOSTEM',
    body: 'TEXT',
    tags: 'TAG INDEXMISSING',
    n: 'NUMERIC',
    place: 'GEO',
    v: 'VECTOR FLAT 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC L2',
  };
  const schema = Object.entries(fields).map(([name, type]) => `${isJson ? `$.${name} AS ` : ''}${name} ${type}`);
  return `FT.CREATE i ON ${isJson ? 'JSON' : 'HASH'} PREFIX 1 d: SCHEMA ${schema.join(' ')}`.split(' ');
}

function randomFields(random: SeededChoice, isJson: boolean): [string, unknown][] {
  const tags = some(random, TAGS, 3);
  const vector = randomVector(random).slice(random.chance(1 / 30) ? 1 : 0);
  // Sometimes pad the text, to cover the optimization that does not tokenize a long text again when only other fields
  // change.
  const padding = ' '.repeat(random.one([0, 0, 3000]));
  const fields = {
    title: some(random, WORDS, 2).join(' '),
    body: some(random, WORDS, 6).join(', ') + padding,
    other: 'x',
    tags: isJson ? tags : tags.join(','),
    n: random.chance(1 / 30) ? 'none' : random.between(0, 19),
    place: `${random.between(0, 3)},0`,
    v: isJson ? vector : blobOf(vector),
  };
  return Object.entries(fields).filter(([name]) => name === 'other' || random.between(0, 4) !== 0);
}

/**
 * Returns a random command that changes a key, covering every kind of change. Some of the commands fail with WRONGTYPE.
 */
export function randomChange(random: SeededChoice, isJson: boolean): Word[] {
  const randomKey = (): string => `${random.chance(1 / 8) ? 'e' : 'd'}:${random.between(1, KEYS)}`;
  const key = randomKey();
  const fields = randomFields(random, isJson);
  const [name, value] = random.one(fields);
  const ofType: Word[][] = isJson
    ? [
        ['JSON.SET', key, `$.${name}`, JSON.stringify(value)],
        ['JSON.DEL', key, `$.${name}`],
        ['JSON.NUMINCRBY', key, '$.n', 1],
        ['JSON.ARRAPPEND', key, '$.tags', '"b"'],
        ['JSON.MERGE', key, '$', JSON.stringify({ [name]: value })],
      ]
    : [
        ['HSET', key, name, value as Word],
        ['HDEL', key, name],
        ['HINCRBY', key, 'n', 1],
        ['HPEXPIRE', key, random.between(1, MAX_EXPIRY_MS), 'FIELDS', 1, name],
        ['EVAL', "redis.call('hset', KEYS[1], 'n', 7) redis.call('hset', ARGV[1], 'tags', 'a')", 1, key, randomKey()],
      ];
  const choice = random.between(0, 199);
  if (choice === 0) return ['SWAPDB', 0, 1];
  if (choice < 90)
    return isJson
      ? ['JSON.SET', key, '$', JSON.stringify(Object.fromEntries(fields))]
      : ['HSET', key, ...(fields.flat() as Word[])];
  if (choice < 160) return random.one(ofType);
  return random.one<Word[]>([
    ...[
      ['DEL', key],
      ['UNLINK', key],
      ['PERSIST', key],
      ['SET', key, 'text', 'PX', 100],
      ['MOVE', key, 1],
    ],
    ...[
      ['PEXPIRE', key, random.between(1, MAX_EXPIRY_MS)],
      ['RENAME', key, randomKey()],
      ['COPY', key, randomKey(), 'REPLACE'],
    ],
  ]);
}

/**
 * Reads the documents that the index must contain, without using search commands. `call` must return RESP2 replies
 * decoded as strings.
 */
export async function readDocuments(call: Call, isJson: boolean): Promise<Document[]> {
  const documents: Document[] = [];
  for (const key of ((await call('KEYS', 'd:*')) as string[]).sort()) {
    if ((await call('TYPE', key)) !== (isJson ? 'ReJSON-RL' : 'hash')) continue;
    const raw = isJson
      ? JSON.parse((await call('JSON.GET', key)) as string)
      : hashOf((await call('HGETALL', key)) as string[]);
    if (Object.keys(raw).length === 0 && !isJson) continue;
    if (raw.n === 'none' || (raw.v !== undefined && raw.v.length !== 3)) continue;
    const words = (text = ''): string[] => text.split(/\W+/).filter((word) => word !== '' && word !== 'the');
    documents.push({
      key,
      title: words(raw.title),
      body: words(raw.body),
      tags: raw.tags ?? null,
      vector: raw.v ?? null,
      n: raw.n === undefined ? null : Number(raw.n),
      place: raw.place?.split(',').map(Number) ?? null,
    });
  }
  return documents;
}

function hashOf(pairs: string[]): Record<string, unknown> {
  const hash: Record<string, unknown> = {};
  for (let i = 0; i < pairs.length; i += 2) {
    const [name, value] = pairs.slice(i);
    if (name === 'v') hash.v = [...new Float32Array(Uint8Array.from(Buffer.from(value)).buffer)];
    else hash[name] = name === 'tags' ? value.split(',') : value;
  }
  return hash;
}

type Filter = readonly [text: string, matches: (document: Document) => boolean];

const squaredDistance = (a: number[], b: number[]): number => a.reduce((sum, x, i) => sum + (x - b[i]) ** 2, 0);

function randomLeaf(random: SeededChoice, vector: number[]): Filter {
  const plainWords = WORDS.filter((one) => one !== 'the');
  const [word, next, tag] = [random.one(plainWords), random.one(plainWords), random.one(TAGS)];
  const inBody = ({ body }: Document): boolean => body.some((one) => (STEMS[one] ?? one) === (STEMS[word] ?? word));
  const anyWord = (fits: (one: string) => boolean) => (doc: Document) => [...doc.title, ...doc.body].some(fits);
  const hasPhrase = (words: string[]): boolean => words.some((one, i) => one === word && words[i + 1] === next);
  const [min, max] = [random.between(0, 19), random.between(0, 24)];
  return random.one<Filter>([
    [word, (doc) => inBody(doc) || doc.title.includes(word)],
    [`@body:${word}`, inBody],
    [`@title:${word}`, (doc) => doc.title.includes(word)],
    [`"${word} ${next}"`, (doc) => hasPhrase(doc.title) || hasPhrase(doc.body)],
    [`${word.slice(0, 3)}*`, anyWord((one) => one.startsWith(word.slice(0, 3)))],
    [`*${word.slice(-2)}`, anyWord((one) => one.endsWith(word.slice(-2)))],
    [`w'?${word.slice(1, 3)}*'`, anyWord((one) => one.slice(1, 3) === word.slice(1, 3))],
    ["@tags:{w'*b?' | w'x?y'}", ({ tags }) => tags?.some((one) => one === 'abc' || one === 'x y') === true],
    ['%log%', anyWord((one) => one === 'dog' || one === 'fog')],
    [`@tags:{${tag} | b}`, ({ tags }) => tags?.some((one) => one === tag || one === 'b') === true],
    ['@tags:{ab*}', ({ tags }) => tags?.some((one) => one.startsWith('ab')) === true],
    ['ismissing(@tags)', ({ tags }) => tags === null],
    [`@n:[(${min} ${max}]`, ({ n }) => n !== null && n > min && n <= max],
    ['@place:[0 0 150 km]', ({ place }) => place !== null && place[0] <= 1],
    [`@v:[VECTOR_RANGE ${max} $v]`, (doc) => doc.vector !== null && squaredDistance(doc.vector, vector) <= max],
  ]);
}

function randomFilter(random: SeededChoice, vector: number[], depth: number): Filter {
  if (depth === 0 || random.chance(1 / 3)) return randomLeaf(random, vector);
  const [[a, isA], [b, isB]] = [0, 1].map(() => randomFilter(random, vector, depth - 1));
  return random.one<Filter>([
    [`(${a} ${b})`, (doc) => isA(doc) && isB(doc)],
    [`(${a} | ${b})`, (doc) => isA(doc) || isB(doc)],
    [`(-${a})`, (doc) => !isA(doc)],
    [`(${a} ~${b})`, isA],
  ]);
}

/** Returns a random FT.SEARCH command, and a function that computes its expected reply from documents sorted by key. */
export function randomQuery(random: SeededChoice): { words: Word[]; answer(documents: Document[]): unknown[] } {
  const vector = randomVector(random);
  const [text, matches]: Filter = random.chance(1 / 8) ? ['*', () => true] : randomFilter(random, vector, 2);
  const k = random.chance(1 / 4) ? random.between(1, 8) : 0;
  const [offset, limit, sign] = [random.between(0, 1), random.one([3, 100]), random.one([1, -1])];
  const query = k === 0 ? [text, 'SORTBY', 'n', sign > 0 ? 'ASC' : 'DESC'] : [`${text}=>[KNN ${k} @v $v]`];
  const least = random.chance(1 / 4) ? random.between(0, 19) : null;
  const isNear = random.chance(1 / 8);
  if (least !== null) query.push('FILTER', 'n', `(${least}`, '+inf');
  if (isNear) query.push('GEOFILTER', 'place', '3', '0', '150', 'km');
  const passes = ({ n, place }: Document): boolean =>
    (least === null || (n !== null && n > least)) && (!isNear || (place !== null && place[0] >= 2));
  const rank = (doc: Document): number =>
    k > 0 ? squaredDistance(doc.vector!, vector) : doc.n === null ? 1e9 : sign * doc.n;
  return {
    words: [
      'FT.SEARCH',
      'i',
      ...query,
      'NOCONTENT',
      'LIMIT',
      offset,
      limit,
      'PARAMS',
      2,
      'v',
      blobOf(vector),
      'DIALECT',
      2,
    ],
    answer(documents) {
      const found = documents.filter((doc) => matches(doc) && passes(doc) && (k === 0 || doc.vector !== null));
      if (k === 0 && sign < 0) found.reverse();
      const hits = found.sort((a, b) => rank(a) - rank(b)).slice(0, k || undefined);
      return [hits.length, ...hits.slice(offset, offset + limit).map(({ key }) => key)];
    },
  };
}

/**
 * Like `randomQuery`, but for FT.HYBRID. With the DOCSCORE scorer all text hits have the same score, so they are
 * ordered by key.
 */
export function randomHybridQuery(random: SeededChoice): ReturnType<typeof randomQuery> {
  const vector = randomVector(random);
  const [[text, hasWords], [filter, passes]] = [0, 1].map(() => randomFilter(random, vector, 1));
  const [k, radius, window] = [random.between(0, 8), random.between(0, 40), random.between(1, 12)];
  const method = k > 0 ? ['KNN', 2, 'K', k] : ['RANGE', 2, 'RADIUS', radius];
  const distance = (doc: Document): number => squaredDistance(doc.vector!, vector);
  return {
    words: [
      ...['FT.HYBRID', 'i', 'SEARCH', text, 'SCORER', 'DOCSCORE', 'VSIM', '@v', '$v', ...method, 'FILTER', filter],
      ...[
        'COMBINE',
        'RRF',
        2,
        'WINDOW',
        window,
        'LOAD',
        1,
        '@__key',
        'LIMIT',
        0,
        100,
        'PARAMS',
        2,
        'v',
        blobOf(vector),
      ],
    ],
    answer(documents) {
      const near = documents.filter((doc) => doc.vector !== null && passes(doc) && (k > 0 || distance(doc) <= radius));
      const lists = [
        documents.filter(hasWords),
        near.sort((a, b) => distance(a) - distance(b)).slice(0, k || undefined),
      ];
      const scores = new Map<Document, number>();
      for (const list of lists)
        for (const [i, doc] of list.slice(0, window).entries()) scores.set(doc, (scores.get(doc) ?? 0) + 1 / (61 + i));
      const hits = documents.filter((doc) => scores.has(doc)).sort((a, b) => scores.get(b)! - scores.get(a)!);
      const rows = hits.map(({ key }) => ['__key', key]);
      return ['total_results', rows.length, 'results', rows, 'warnings', [], 'execution_time', expect.anything()];
    },
  };
}

/** Returns an FT.SEARCH, or sometimes an FT.HYBRID. */
export function anyQuery(random: SeededChoice): ReturnType<typeof randomQuery> {
  return random.chance(1 / 4) ? randomHybridQuery(random) : randomQuery(random);
}
