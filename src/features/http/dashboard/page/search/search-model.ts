/** Builds the commands of the search view, and parses their replies. */
import type { Bytes } from '../byte-string.ts';
import { type Command, pairsOf, type Reply } from '../server-api.ts';

export const PAGE_ROWS = 20;
/** The maximum number of fields shown per search result. The result's key links to the whole document. */
const MAX_COLUMNS = 8;
/** Matches the field options in FT.INFO that are followed by a value. All other options are flags. */
const WITH_VALUE = /^(WEIGHT|SEPARATOR|algorithm|data_type|dim|distance_metric)$/;

export interface IndexField {
  readonly name: Bytes;
  /** The field of the hash, or a JSON path. */
  readonly source: Bytes;
  readonly type: string;
  readonly options: readonly Bytes[];
}

export interface IndexInfo {
  readonly name: Bytes;
  readonly keyType: string;
  readonly prefixes: readonly Bytes[];
  readonly documents: number;
  readonly terms: number;
  readonly failures: number;
  readonly fields: readonly IndexField[];
}

export interface SearchRequest {
  readonly query: Bytes;
  readonly dialect: string;
  /** The arguments of the aggregation pipeline. If there are none, the query is run as FT.SEARCH. */
  readonly steps: readonly Bytes[];
  readonly offset: number;
}

export interface ResultPage {
  readonly total: number;
  readonly columns: readonly Bytes[];
  /** The rows of an aggregation have no key. */
  readonly rows: readonly { readonly key: Bytes | null; readonly values: ReadonlyMap<Bytes, Reply> }[];
}

/** Reads the reply to FT.INFO. */
export function indexInfoOf(reply: Reply): IndexInfo {
  const info = new Map(pairsOf(reply));
  const definition = new Map(pairsOf(info.get('index_definition') ?? null));
  return {
    name: String(info.get('index_name')),
    keyType: String(definition.get('key_type')),
    prefixes: (definition.get('prefixes') as Bytes[]).filter((prefix) => prefix !== ''),
    documents: Number(info.get('num_docs')),
    terms: Number(info.get('num_terms')),
    failures: Number(info.get('hash_indexing_failures')),
    fields: (info.get('attributes') as Reply[][]).map((words) => fieldOf(words.map(String))),
  };
}

function fieldOf([, source, , name, , type, ...words]: Bytes[]): IndexField {
  const options: Bytes[] = [];
  for (let i = 0; i < words.length; i++) {
    if (!WITH_VALUE.test(words[i])) options.push(words[i]);
    else if (words[++i] !== '') options.push(`${words[i - 1]} ${words[i]}`);
  }
  return { name, source, type, options };
}

function shownFields({ fields }: IndexInfo): Bytes[] {
  return fields
    .filter(({ type }) => type !== 'VECTOR')
    .slice(0, MAX_COLUMNS)
    .map(({ name }) => name);
}

/**
 * Returns FT.AGGREGATE if the query has steps, otherwise FT.SEARCH. Both request PAGE_ROWS rows, starting at `offset`.
 */
export function commandOf(index: IndexInfo, { query, dialect, steps, offset }: SearchRequest): Command {
  const page = ['LIMIT', offset, PAGE_ROWS, 'DIALECT', dialect];
  if (steps.length > 0) return ['FT.AGGREGATE', index.name, query, 'WITHCOUNT', ...steps, ...page];
  const names = shownFields(index);
  return ['FT.SEARCH', index.name, query, 'RETURN', names.length, ...names, ...page];
}

/** Reads the reply to the command of `commandOf`. */
export function resultPageOf(index: IndexInfo, { steps }: SearchRequest, reply: Reply): ResultPage {
  const [total, ...items] = reply as [number, ...Reply[]];
  if (steps.length > 0) {
    const rows = items.map((row) => ({ key: null, values: new Map(pairsOf(row)) }));
    return { total, rows, columns: [...new Set(rows.flatMap(({ values }) => [...values.keys()]))] };
  }
  const columns = shownFields(index);
  // With no field to return, the reply has only keys.
  const hits = columns.length > 0 ? pairsOf(items) : items.map((key) => [String(key), null] as const);
  return { total, columns, rows: hits.map(([key, fields]) => ({ key, values: new Map(pairsOf(fields)) })) };
}
