/** FT.INFO and FT.TAGVALS. Like a query, both first wait until all earlier writes are indexed. */
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { CURSOR_SHARD, Cursors } from '../aggregate/cursors.ts';
import type { Field, IndexDefinition } from '../definitions/schema.ts';
import { tagSpace } from '../index/contents.ts';
import type { IndexPartition } from '../index/index-part.ts';
import { PART, PART_F64 } from '../index/part-layout.ts';
import { ENGLISH } from '../languages/languages.ts';
import { currentPartition, nextStep } from '../query/open-part.ts';
import { NO_LATCH, type SearchCall, type Steps } from '../search-call.ts';
import { SearchError } from '../search-error.ts';

const MIB = 2 ** 20;
const TAGS_PER_STEP = 1024;
const TAG_BYTES = 80;
/** The approximate memory per posting, counting both the document's block and the posting list. */
const POSTING_BYTES = 9;

/**
 * Replies to FT.INFO. Clients parse this reply by position, so the field names and their order match Redis. Statistics
 * that do not apply to Skein are 0.
 */
export function* ftInfo(call: SearchCall): Steps {
  const { index, reply } = call;
  const sums = { documents: 0, numbers: 0, terms: 0, postings: 0, failures: 0, vectorBytes: 0, keyBytes: 0 };
  const graphs = { linked: 0, backlog: 0 };
  let failure: ReturnType<IndexPartition['lastFailure']> = null;
  for (let shard = 0; shard < call.ctx.shards; shard++) {
    const part = yield* currentPartition(call, shard);
    const { dictionary, rows, table } = part.tools;
    sums.documents += part.get(PART.documents);
    sums.numbers += part.get(PART.end);
    sums.terms += dictionary.count(part.get(PART.dictionary));
    sums.postings += part.getDouble(PART_F64.postings);
    failure ??= part.lastFailure(call.ctx.nowMs);
    sums.failures += part.failures;
    sums.keyBytes += table.bytes(part.get(PART.keys));
    for (const { number } of index.fields) sums.vectorBytes += part.rowsOf(number) && rows.bytes(part.rowsOf(number));
    for (const { number } of index.fields) {
      const graph = part.rowsOf(number) === 0 ? null : rows.openGraph(part.rowsOf(number));
      graphs.linked += graph?.linked ?? 0;
      graphs.backlog += graph?.backlog ?? 0;
    }
  }
  yield CURSOR_SHARD;
  const cursors = new Cursors(call.ctx.spaces[CURSOR_SHARD].index!, call.uptimeMs()).indexIds();
  const counts = {
    num_docs: sums.documents,
    max_doc_id: sums.numbers,
    num_terms: sums.terms,
    num_records: sums.postings,
    inverted_sz_mb: (sums.postings * POSTING_BYTES) / MIB,
    vector_index_sz_mb: sums.vectorBytes / MIB,
    total_inverted_index_blocks: sums.terms,
    offset_vectors_sz_mb: 0,
    doc_table_size_mb: (sums.numbers * 8) / MIB,
    sortable_values_size_mb: 0,
    key_table_size_mb: sums.keyBytes / MIB,
    records_per_doc_avg: sums.postings / (sums.documents || 1),
    bytes_per_record_avg: POSTING_BYTES,
    offsets_per_term_avg: 0,
    offset_bits_per_record_avg: 0,
    hash_indexing_failures: sums.failures,
    indexing: 0,
    percent_indexed: 1,
  };
  reply.map(9 + Object.keys(counts).length + +index.hasOwnStopWords);
  replyDefinition(reply, index);
  replyNumbers(reply, counts);
  reply.simple('gc_stats');
  reply.map(1);
  replyNumbers(reply, { bytes_collected: 0 });
  reply.simple('cursor_stats');
  reply.map(4);
  replyNumbers(reply, {
    global_idle: cursors.length,
    global_total: cursors.length,
    index_capacity: call.settings.number('search-index-cursor-limit'),
    index_total: cursors.filter((id) => id === call.id).length,
  });
  if (index.hasOwnStopWords) {
    reply.simple('stopwords_list');
    reply.bulkTexts([...index.stopWords]);
  }
  reply.simple('Index Errors');
  reply.map(3);
  replyNumbers(reply, { 'indexing failures': sums.failures });
  for (const text of ['last indexing error', failure?.error, 'last indexing error key', failure?.key])
    reply.bulkText(text ?? 'N/A');
  replyNumbers(reply, { hnsw_linked: graphs.linked, hnsw_backlog: graphs.backlog });
}

function replyNumbers(reply: ReplyWriter, numbers: Readonly<Record<string, number>>): void {
  for (const [name, value] of Object.entries(numbers)) {
    reply.simple(name);
    if (Number.isInteger(value) && !/_(mb|avg)$|^percent/.test(name)) reply.integer(value);
    else reply.double(value);
  }
}

function replyDefinition(reply: ReplyWriter, index: IndexDefinition): void {
  reply.simple('index_name');
  reply.bulkText(index.name);
  reply.simple('index_options');
  reply.emptyArray();
  reply.simple('index_definition');
  reply.map(index.language === ENGLISH ? 3 : 4);
  for (const word of ['key_type', index.isJson ? 'JSON' : 'HASH', 'prefixes']) reply.simple(word);
  reply.bulkTexts(index.prefixes);
  if (index.language !== ENGLISH) for (const word of ['default_language', index.language.name]) reply.simple(word);
  reply.simple('default_score');
  reply.double(index.score);
  reply.simple('attributes');
  reply.array(index.fields.length);
  for (const field of index.fields) replyField(reply, field);
}

function replyField(reply: ReplyWriter, field: Field): void {
  const pairs: (string | number)[] = ['identifier', field.path, 'attribute', field.name, 'type', field.type];
  if (field.type === 'TEXT') pairs.push('WEIGHT', String(field.weight));
  if (field.type === 'TAG') pairs.push('SEPARATOR', field.separator);
  if (field.vector !== null) {
    const { algorithm, numberType, dimensions, metric, graph } = field.vector;
    pairs.push('algorithm', algorithm, 'data_type', numberType, 'dim', dimensions, 'distance_metric', metric);
    if (graph !== null)
      pairs.push('M', graph.m, 'ef_construction', graph.efConstruction, 'ef_runtime', graph.efRuntime);
  }
  const flags = [...field.flags];
  if (reply.resp === 3) reply.map(pairs.length / 2 + 1);
  else reply.array(pairs.length + flags.length);
  for (const item of reply.resp === 3 ? [...pairs, 'flags'] : [...pairs, ...flags]) {
    if (typeof item === 'number') reply.integer(item);
    else reply.bulkText(item);
  }
  if (reply.resp === 3) reply.bulkTexts(flags);
}

/** Replies with the distinct tags of a TAG field in all shards. Throws SearchError for any other field. */
export function* ftTagvals(call: SearchCall): Steps {
  const field = call.index.field(call.words.next('the field'));
  if (field === undefined) throw new SearchError('No such field');
  if (field.type !== 'TAG') throw new SearchError('Not a tag field');
  const tags = new Set<string>();
  for (let shard = 0; shard < call.ctx.shards; shard++) {
    let part = yield* currentPartition(call, shard);
    for (let first = ''; ; part = yield* nextStep(call, shard)) {
      const { dictionary } = part.tools;
      const terms = dictionary.withPrefix(part.get(PART.dictionary), tagSpace(field), '', TAGS_PER_STEP, first);
      for (const term of terms) {
        const tag = dictionary.textOf(term);
        if (!tags.has(tag)) call.budget.hold(TAG_BYTES + tag.length);
        tags.add(tag);
        first = `${tag}\0`;
      }
      if (terms.length < TAGS_PER_STEP) break;
    }
  }
  call.reply.set(tags.size);
  let written = 0;
  for (const tag of tags) {
    if (written++ % TAGS_PER_STEP === 0) yield NO_LATCH;
    call.reply.bulkText(tag);
  }
}
