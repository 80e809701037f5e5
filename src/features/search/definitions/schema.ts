/** Index definitions, and their parser for the arguments of FT.CREATE. All strings are latin1. */
import type { Budget } from '../../../engine/api/budget.ts';
import { JsonError } from '../../json/json-error.ts';
import { parsePath, parsePathWithBudget } from '../../json/path/parse-path.ts';
import { isSingular, type Path } from '../../json/path/path-syntax.ts';
import { MAX_DIMENSIONS, METRICS, type Metric, NUMBER_TYPES, type NumberType } from '../../vectors/distances.ts';
import type { GraphOptions } from '../../vectors/graph-layout.ts';
import { ArgumentCursor, numberOf } from '../argument-cursor.ts';
import { ENGLISH, takeLanguage } from '../languages/languages.ts';
import { notSupported, SearchError, shown } from '../search-error.ts';
import { decodeUtf8, encodeUtf8 } from '../utf8-text.ts';
import { heapBytesOf, Synonyms, type TermRecord } from './term-lists.ts';

export const MAX_FIELDS = 1024;
const MAX_PREFIXES = 128;
/** The total DIM of a schema is limited because all vectors of a document are read in one step, under the latch. */
const MAX_TOTAL_DIMENSIONS = 4 * MAX_DIMENSIONS;
const HEAP_BYTES_PER_WORD = 96;
const HEAP_BYTES_PER_FIELD = 384;
const FIELD_TYPES = ['TEXT', 'TAG', 'NUMERIC', 'GEO', 'VECTOR'] as const;
export type FieldType = (typeof FIELD_TYPES)[number];

const DEFAULT_STOP_WORDS: ReadonlySet<string> = new Set(
  'a an and are as at be but by for if in into is it no not of on or such that the their then there these they this to was will with'.split(
    ' ',
  ),
);
/** Unsupported options of FT.CREATE. They are rejected rather than ignored, because they would change query results. */
const MISSING_OPTIONS = [
  'FILTER',
  'LANGUAGE_FIELD',
  'SCORE_FIELD',
  'PAYLOAD_FIELD',
  'NOFIELDS',
  'NOFREQS',
  'NOOFFSETS',
];
/** Vector attributes that only tune memory allocation in Redis. They are accepted and ignored. */
const VECTOR_HINTS = ['INITIAL_CAP', 'BLOCK_SIZE'];
/** The attributes of HNSW, with their defaults. */
const GRAPH_ATTRIBUTES = { M: 16, EF_CONSTRUCTION: 200, EF_RUNTIME: 10, EPSILON: 0.01 };

/**
 * The HNSW attributes of a vector field: `m` is M, `efConstruction` is EF_CONSTRUCTION, `efRuntime` is EF_RUNTIME, and
 * `epsilon` is EPSILON.
 */
export interface HnswOptions extends GraphOptions {
  readonly efRuntime: number;
  readonly epsilon: number;
}

export interface VectorOptions {
  readonly algorithm: 'FLAT' | 'HNSW';
  readonly numberType: NumberType;
  readonly dimensions: number;
  readonly metric: Metric;
  /** The HNSW options, or null for a FLAT index. */
  readonly graph: HnswOptions | null;
}

/** One field of a schema. Its options have their defaults until the parser sets them. */
export class Field {
  /** The field's position in the schema. */
  readonly number: number;
  /** The hash field name or JSONPath from which the value is read. */
  readonly path: string;
  /** The name in queries. */
  readonly name: string;
  readonly type: FieldType;
  jsonPath: Path | null = null;
  weight = 1;
  /** The tag separator character. Empty if each string is a single tag. */
  separator = '';
  vector: VectorOptions | null = null;
  /** The options that take no value, in upper case, such as NOSTEM and SORTABLE. */
  readonly flags = new Set<string>();

  constructor(number: number, path: string, name: string, type: FieldType) {
    this.number = number;
    this.path = path;
    this.name = name;
    this.type = type;
  }

  get isSortable(): boolean {
    return this.flags.has('SORTABLE');
  }

  /** True if the field's values are lower-cased for sorting and grouping. */
  get isNormalized(): boolean {
    const keepsCase = this.jsonPath !== null || this.flags.has('UNF') || this.flags.has('CASESENSITIVE');
    return this.isSortable && !keepsCase && (this.type === 'TEXT' || this.type === 'TAG');
  }

  /** True if the index stores the field's values. A SORTABLE NUMERIC field is stored even with NOINDEX, for sorting. */
  get isKept(): boolean {
    return !this.flags.has('NOINDEX') || (this.type === 'NUMERIC' && this.isSortable);
  }

  /**
   * True if the field's JSONPath can match several values. Such a vector field has no vector rows, because a row
   * represents exactly one document; a query computes exact distances for all its candidates instead.
   */
  get hasSeveralMatches(): boolean {
    return this.jsonPath !== null && !this.jsonPath.segments.every(isSingular);
  }
}

/** A parsed FT.CREATE command. `words` starts with the command name, and is retained without copying. */
export class IndexDefinition {
  readonly name: string;
  /** The FT.CREATE command that recreates this index, including the fields added by FT.ALTER. */
  readonly words: readonly string[];
  readonly fields: Field[] = [];
  isJson = false;
  prefixes: readonly string[] = [''];
  stopWords = DEFAULT_STOP_WORDS;
  language = ENGLISH;
  /** False if the index was created with NOHL, which disables HIGHLIGHT and SUMMARIZE. */
  allowsHighlighting = true;
  /** The default document score (SCORE), by which the score of each hit is multiplied. */
  score = 1;
  /** The idle time after which a TEMPORARY index is dropped, or 0 for a permanent index. */
  temporarySeconds = 0;
  /** The estimated heap usage of this definition, including `words`. */
  readonly heapBytes: number;
  readonly synonyms: Synonyms;
  /** The positions of the option SKIPINITIALSCAN in `words`. */
  readonly skipsAt = new Set<number>();
  /** The positions of the option IFNOTEXISTS, which only a client's command has. */
  readonly conditionsAt = new Set<number>();
  private readonly byName = new Map<string, Field>();

  /** Throws SearchError if the arguments are invalid or unsupported. */
  constructor(words: readonly string[], synonyms: readonly TermRecord[] = []) {
    this.synonyms = new Synonyms(synonyms);
    this.name = words[1];
    this.words = words;
    const rest = new ArgumentCursor(words, 2);
    while (!rest.takes('SCHEMA')) this.readOption(rest);
    if (rest.isDone) throw new SearchError('Fields arguments are missing');
    while (!rest.isDone) this.readField(rest);
    if (this.fields.reduce((sum, { vector }) => sum + (vector?.dimensions ?? 0), 0) > MAX_TOTAL_DIMENSIONS)
      throw new SearchError(`ERR the DIM of all vector fields can add up to at most ${MAX_TOTAL_DIMENSIONS}`);
    this.heapBytes =
      2 * heapBytesOf(synonyms) +
      words.reduce((sum, word) => sum + HEAP_BYTES_PER_WORD + 2 * word.length, 0) +
      this.fields.reduce((sum, { jsonPath }) => sum + HEAP_BYTES_PER_FIELD + (jsonPath?.heapBytes ?? 0), 0);
  }

  field(name: string): Field | undefined {
    return this.byName.get(name);
  }

  get hasOwnStopWords(): boolean {
    return this.stopWords !== DEFAULT_STOP_WORDS;
  }

  private readOption(words: ArgumentCursor): void {
    if (words.isDone) throw new SearchError('No schema found');
    if (MISSING_OPTIONS.includes(words.keyword)) throw notSupported(words.keyword);
    if (words.takes('ON')) this.isJson = words.choice('ON', ['HASH', 'JSON']) === 'JSON';
    else if (words.takes('PREFIX')) this.readPrefixes(words.list('PREFIX'));
    else if (words.takes('STOPWORDS')) this.stopWords = new Set(words.list('STOPWORDS').map(lowerCase));
    else if (words.takes('TEMPORARY')) this.temporarySeconds = words.count('TEMPORARY');
    else if (words.takes('SKIPINITIALSCAN')) this.skipsAt.add(words.position - 1);
    else if (words.takes('IFNOTEXISTS')) this.conditionsAt.add(words.position - 1);
    else if (words.takes('LANGUAGE')) this.language = takeLanguage(words);
    else if (words.takes('INDEXALL')) words.choice('INDEXALL', ['ENABLE', 'DISABLE']);
    else if (words.takes('SCORE')) this.score = words.number('SCORE');
    else if (words.takes('NOHL')) this.allowsHighlighting = false;
    else if (!words.takes('MAXTEXTFIELDS')) throw words.unknown();
    if (!(this.score >= 0 && this.score <= 1)) throw new SearchError('Invalid score');
  }

  private readPrefixes(prefixes: string[]): void {
    if (prefixes.length > MAX_PREFIXES) throw new SearchError(`ERR an index can have at most ${MAX_PREFIXES} prefixes`);
    if (prefixes.length > 0) this.prefixes = prefixes;
  }

  private readField(words: ArgumentCursor): void {
    if (this.fields.length === MAX_FIELDS) throw new SearchError(`Schema is limited to ${MAX_FIELDS} fields`);
    const path = words.next('SCHEMA');
    const name = words.takes('AS') ? words.next('AS') : path;
    if (this.byName.has(name)) throw new SearchError(`Duplicate field in schema - ${shown(name)}`);
    if (words.keyword === 'GEOSHAPE') throw notSupported('GEOSHAPE');
    const type = FIELD_TYPES.find((one) => words.takes(one));
    if (type === undefined) throw new SearchError(`Invalid field type for field \`${shown(name)}\``);
    const field = new Field(this.fields.length, path, name, type);
    if (this.isJson) field.jsonPath = jsonPathOf(path, null);
    if (type === 'TAG' && !this.isJson) field.separator = ',';
    if (type === 'VECTOR') field.vector = readVectorOptions(words);
    while (readFieldOption(field, words));
    this.fields.push(field);
    this.byName.set(name, field);
  }
}

/** Parses a definition. Returns null if the arguments are invalid or contain an option that Skein does not support. */
export function usableDefinition(words: readonly string[]): IndexDefinition | null {
  try {
    return new IndexDefinition(words);
  } catch (error) {
    if (error instanceof SearchError) return null;
    throw error;
  }
}

const FLAGS: Readonly<Record<FieldType, readonly string[]>> = {
  TEXT: ['NOSTEM', 'WITHSUFFIXTRIE', 'INDEXEMPTY', 'INDEXMISSING', 'SORTABLE', 'UNF', 'NOINDEX'],
  TAG: ['CASESENSITIVE', 'WITHSUFFIXTRIE', 'INDEXEMPTY', 'INDEXMISSING', 'SORTABLE', 'UNF', 'NOINDEX'],
  NUMERIC: ['INDEXMISSING', 'SORTABLE', 'UNF', 'NOINDEX'],
  GEO: ['INDEXMISSING', 'SORTABLE', 'UNF', 'NOINDEX'],
  VECTOR: ['INDEXMISSING'],
};

/** Consumes one option of `field`. Returns false if the next argument is not an option of this field type. */
function readFieldOption(field: Field, words: ArgumentCursor): boolean {
  const flag = FLAGS[field.type].find((one) => words.takes(one));
  if (flag !== undefined) field.flags.add(flag);
  else if (field.type === 'TEXT' && words.takes('PHONETIC')) throw notSupported('PHONETIC');
  else if (field.type === 'TEXT' && words.takes('WEIGHT')) {
    field.weight = words.number('WEIGHT');
    if (!(field.weight >= 0 && field.weight <= 1e9)) throw new SearchError('Bad arguments for WEIGHT: Out of range');
  } else if (field.type === 'TAG' && words.takes('SEPARATOR')) {
    field.separator = words.next('SEPARATOR');
    if (field.separator.length !== 1)
      throw new SearchError(`Tag separator must be a single character. Got \`${shown(field.separator)}\``);
  } else return false;
  return true;
}

function readVectorOptions(words: ArgumentCursor): VectorOptions {
  const algorithm = words.choice('vector similarity algorithm', ['FLAT', 'HNSW']);
  const attributes = new ArgumentCursor(words.list('vector similarity number of parameters'));
  let numberType: NumberType | null = null;
  let metric: Metric | null = null;
  let dimensions = -1;
  const tuning: Record<string, number> = { ...GRAPH_ATTRIBUTES };
  while (!attributes.isDone) {
    if (attributes.takes('TYPE')) numberType = attributes.choice('vector similarity TYPE', NUMBER_TYPES);
    else if (attributes.takes('DIM')) dimensions = attributes.count('vector similarity DIM');
    else if (attributes.takes('DISTANCE_METRIC')) metric = attributes.choice('vector similarity metric', METRICS);
    else {
      const name = [...VECTOR_HINTS, ...Object.keys(GRAPH_ATTRIBUTES)].find((one) => attributes.takes(one));
      if (name === undefined) throw attributes.unknown();
      tuning[name] = numberOf(attributes.next('vector similarity'));
      if (!(tuning[name] >= 0))
        throw new SearchError('Bad arguments for vector similarity: Could not convert argument to expected type');
    }
  }
  if (numberType === null || metric === null || dimensions < 0)
    throw new SearchError('Missing mandatory parameter: a vector field needs TYPE, DIM and DISTANCE_METRIC');
  if (dimensions < 1 || dimensions > MAX_DIMENSIONS)
    throw new SearchError(`Bad arguments for vector similarity DIM: It must be from 1 to ${MAX_DIMENSIONS}`);
  // As in Redis, 0 stands for the default.
  const whole = (name: keyof typeof GRAPH_ATTRIBUTES): number =>
    Math.min(Math.ceil(tuning[name]), 2 ** 31) || GRAPH_ATTRIBUTES[name];
  const graph = {
    m: whole('M'),
    efConstruction: whole('EF_CONSTRUCTION'),
    efRuntime: whole('EF_RUNTIME'),
    epsilon: tuning.EPSILON,
  };
  return { algorithm, numberType, dimensions, metric, graph: algorithm === 'HNSW' ? graph : null };
}

/**
 * Parses a JSONPath. Pass the `budget` of a command that retains the path, or null for a schema's path. Throws
 * SearchError if the path is invalid.
 */
export function jsonPathOf(path: string, budget: Budget | null): Path {
  // As in Redis, search reads `$a` as `$.a`, while the JSON commands read it as the legacy path of a member "$a".
  const buf = Buffer.from(path.replace(/^\$(?=[^.[\s])/, '$$.'), 'latin1');
  try {
    return budget === null ? parsePath(buf, 0, buf.length) : parsePathWithBudget(budget, buf, 0, buf.length);
  } catch (error) {
    throw error instanceof JsonError ? new SearchError(`Invalid JSONPath '${shown(path)}'`) : error;
  }
}

/**
 * Lower-cases UTF-8 text that is given as a latin1 string. If the bytes are not valid UTF-8, only ASCII letters are
 * converted.
 */
export function lowerCase(bytes: string): string {
  const text = decodeUtf8(bytes);
  if (text === bytes) return text.toLowerCase();
  if (text === null) return bytes.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
  // Map the final sigma (ς) to σ. `toLowerCase` produces it at the end of a string, so a lower-cased prefix would
  // otherwise not match its word.
  return encodeUtf8(text.toLowerCase().replaceAll('ς', 'σ'));
}
