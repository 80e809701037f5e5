/** FT.EXPLAIN and FT.EXPLAINCLI: the syntax tree of a query, in the notation of RediSearch. They read no documents. */
import { fixedDigits } from '../../../lua/runtime/number-digits.ts';
import type { IndexDefinition } from '../definitions/schema.ts';
import { MISSING_SPACE, TEXT_SPACE, tagSpace } from '../index/contents.ts';
import { hasStemmedField, parseQuery } from '../query/parse-query.ts';
import type { Node, Query, Scope, VectorQuery, WordNode } from '../query/syntax.ts';
import { NO_LATCH, type SearchCall, type Steps } from '../search-call.ts';
import { SearchError } from '../search-error.ts';
import { SearchRequest } from './ft-search.ts';

/** The output is limited because each term repeats its field names, so it can be much longer than the query. */
const MAX_EXPLANATION_BYTES = 32 * 2 ** 20;
const HEAP_BYTES_PER_LINE = 64;
const WORK_PER_LINE = 512;

/** Output lines without line terminators. They are generated lazily, so that the total size is checked as it grows. */
type Lines = Iterable<string>;

/**
 * Replies with the explanation as one string. Accepts the options of FT.SEARCH, and throws SearchError for invalid
 * arguments.
 */
export function* ftExplain(call: SearchCall): Steps {
  call.reply.bulkText((yield* explanation(call)).join('\n'));
}

/** Works like `ftExplain`, but replies with an array of the lines. */
export function* ftExplaincli(call: SearchCall): Steps {
  const lines = yield* explanation(call);
  call.reply.array(lines.length);
  for (const line of lines) {
    call.reply.simple(line);
    if (call.budget.needsPause(line.length)) yield NO_LATCH;
  }
}

/** Parses the query and returns the lines of its explanation, followed by one empty line. */
function* explanation(call: SearchCall): Steps<string[]> {
  const { budget, index } = call;
  const text = call.words.next('the query');
  const query = parseQuery(text, index, new SearchRequest(call));
  const lines: string[] = [];
  let bytes = 0;
  for (const line of queryLines(query, index)) {
    bytes += line.length + 1;
    if (bytes > MAX_EXPLANATION_BYTES)
      throw new SearchError(`ERR the explanation of a query can have at most ${MAX_EXPLANATION_BYTES} bytes`);
    budget.hold(HEAP_BYTES_PER_LINE + 2 * line.length);
    lines.push(line);
    if (budget.needsPause(WORK_PER_LINE + line.length)) yield NO_LATCH;
  }
  return [...lines, ''];
}

function queryLines({ filter, nearest }: Query, index: IndexDefinition): Lines {
  if (nearest === null) return nodeLines(filter, index);
  const search = `{K=${nearest.count} nearest vectors to ${vectorText(nearest)}}`;
  return filter.kind === 'all' ? [`VECTOR ${search}`] : block('VECTOR {', nodeLines(filter, index), `} => ${search}`);
}

function nodeLines(node: Node, index: IndexDefinition): Lines {
  switch (node.kind) {
    case 'all':
      return ['<WILDCARD>'];
    case 'none':
      return ['<empty>'];
    case 'and':
      return block('INTERSECT {', childLines(node.children, index));
    case 'or': {
      // The parser turns a tag list with patterns into a union of its plain tags and those patterns.
      const [first, ...rest] = node.children;
      if (first.kind === 'terms' && rest.some((one) => one.kind === 'pattern' && one.space === first.space))
        return tagLines(first, childLines(rest, index), index);
      return block('UNION {', childLines(node.children, index));
    }
    case 'not':
    case 'optional':
      return block(`${node.kind.toUpperCase()}{`, nodeLines(node.child, index));
    case 'weighted':
      return withSuffix(nodeLines(node.child, index), ` => { $weight: ${node.weight}; }`);
    case 'phrase':
      return block(`${scopeText(node.scope, index)}EXACT {`, childLines(node.words, index));
    case 'word':
      return wordLines(node, index);
    case 'pattern':
      return [(node.space === TEXT_SPACE ? scopeText(node.scope, index) : '') + node.notation];
    case 'terms':
      if (node.space !== MISSING_SPACE) return tagLines(node, [], index);
      return [`ISMISSING{${index.fields[Number(node.texts[0])].name}}`];
    case 'keys':
      return [`IDS {${node.keys.join(',')}}`];
    case 'range': {
      const [above, below] = [node.excludesMin, node.excludesMax].map((excludes) => (excludes ? '<' : '<='));
      return [`NUMERIC {${fixed(node.min)} ${above} @${node.field.name} ${below} ${fixed(node.max)}}`];
    }
    case 'circle':
      return [`GEO ${node.field.name}:{${fixed(node.longitude)},${fixed(node.latitude)} --> ${fixed(node.meters)} m}`];
    case 'vectorRange':
      return [`VECTOR {Vectors that are within ${node.radius} distance radius from ${vectorText(node)}}`];
  }
}

function* childLines(nodes: readonly Node[], index: IndexDefinition): Lines {
  for (const node of nodes) yield* nodeLines(node, index);
}

function* block(open: string, inner: Lines, close = '}'): Lines {
  yield open;
  for (const line of inner) yield `  ${line}`;
  yield close;
}

/** Appends `suffix` to the last line. */
function* withSuffix(lines: Lines, suffix: string): Lines {
  let previous: string | null = null;
  for (const line of lines) {
    if (previous !== null) yield previous;
    previous = line;
  }
  yield previous + suffix;
}

/**
 * Explains a term and its stem expansion. `+stem` denotes all terms with that stem. A stem that differs from the term
 * also matches as a literal term. `~id` denotes a synonym group.
 */
function wordLines({ text, stem, synonyms, scope }: WordNode, index: IndexDefinition): Lines {
  const prefix = scopeText(scope, index);
  const hasStems = hasStemmedField(index, scope);
  const groups = synonyms === undefined ? [] : index.synonyms.groupsOfTerm.get(text)!.map((id) => `~${id}`);
  const stems = stem === null || !hasStems ? [] : [`+${stem}`, ...(stem === text ? [] : [stem])];
  if (groups.length + stems.length === 0) return [prefix + (text || '""')];
  const terms = [text, ...[...groups, ...stems].map((term) => `${term}(expanded)`)];
  return block(
    `${prefix}UNION {`,
    terms.map((term) => prefix + term),
  );
}

function tagLines({ space, texts }: Extract<Node, { kind: 'terms' }>, patterns: Lines, index: IndexDefinition): Lines {
  const { name } = index.fields.find((field) => tagSpace(field) === space)!;
  return block(`TAG:@${name} {`, [...texts.map((text) => text || '""'), ...patterns]);
}

/** Returns `@a|b:`, `@NULL:` if no indexed TEXT field is in the scope, or nothing for all fields. */
function scopeText(scope: Scope, { fields }: IndexDefinition): string {
  if (scope === null) return '';
  const names = fields.filter(({ type, number }) => type === 'TEXT' && scope.has(number)).map(({ name }) => name);
  return `@${names.join('|') || 'NULL'}:`;
}

function vectorText({ parameter, field, efRuntime, batchSize, epsilon, isExact, distanceName }: VectorQuery): string {
  const policy = isExact === undefined ? undefined : isExact ? 'ADHOC_BF' : 'BATCHES';
  const options = Object.entries({
    EF_RUNTIME: efRuntime,
    BATCH_SIZE: batchSize,
    EPSILON: epsilon,
    HYBRID_POLICY: policy,
  });
  return [
    `\`${parameter}\` in vector index associated with field @${field.name}`,
    ...options.filter(([, value]) => value !== undefined).map(([name, value]) => `${name} = ${value}`),
    ...(distanceName === null ? [] : [`yields distance as \`${distanceName}\``]),
  ].join(', ');
}

/** Formats like `%f`. */
function fixed(number: number): string {
  return (number < 0 ? '-' : '') + (Number.isFinite(number) ? fixedDigits(Math.abs(number), 6) : 'inf');
}
