/**
 * The recursive descent parser for the queries of FT.SEARCH and FT.AGGREGATE. In dialect 2, a space (AND) binds more
 * tightly than `|`, and `-`, `~` and `@field:` apply to one operand. In dialect 1, `|` binds more tightly, and those
 * three operators also apply to the plain words that follow their operand.
 *
 * A stop word produces no node, so the methods return null for a subexpression that contains only stop words.
 */
import { isValidPoint } from '../../../storage/types/geo/geo-hash.ts';
import { NUMBER_BYTES, readVector } from '../../vectors/distances.ts';
import { type Field, type FieldType, type IndexDefinition, lowerCase } from '../definitions/schema.ts';
import { MISSING_SPACE, TEXT_SPACE, tagSpace } from '../index/contents.ts';
import { eachWord, normalTag, unescaped } from '../index/tokens.ts';
import { notSupported, SearchError, shown } from '../search-error.ts';
import { MAX_RESULTS } from '../search-settings.ts';
import type { QueryOptions } from './query-options.ts';
import { QueryText } from './query-text.ts';
import type { Node, Query, Scope, VectorQuery, WordNode } from './syntax.ts';
import { tuneSearch } from './vector-options.ts';
import { affixPattern, fuzzyPattern, type WordPattern, wildcardPattern } from './word-patterns.ts';

/**
 * The query size is limited because one step looks up all its terms under the latch, and tests each document against
 * all nodes.
 */
const MAX_NODES = 4096;
const MAX_TAGS = 32_768;
const MAX_SYNONYMS = 32_768;
/** The number of patterns is limited because each one is compared with hundreds of terms in a single step. */
const MAX_PATTERNS = 128;
const MAX_DEPTH = 128;
const MAX_VECTORS = 16;
const MAX_WILDCARD_BYTES = 1024;
const METERS: Readonly<Record<string, number | undefined>> = { m: 1, km: 1000, mi: 1609.34, ft: 0.3048 };
/** The name of a parameter in a tag ends at white space or a star. */
const PARAM_NAME = /^[!-)+-\xff]*/;
const NONE: Node = { kind: 'none' };

/** Throws SearchError. */
export function parseQuery(text: string, index: IndexDefinition, options: QueryOptions): Query {
  return new QueryParser(text, index, options).whole();
}

/** Returns true if the scope includes a TEXT field without NOSTEM. */
export function hasStemmedField({ fields }: IndexDefinition, scope: Scope): boolean {
  return fields.some(
    ({ type, number, flags }) => type === 'TEXT' && (scope?.has(number) ?? true) && !flags.has('NOSTEM'),
  );
}

function joined(kind: 'and' | 'or', nodes: readonly (Node | null)[]): Node | null {
  const children = nodes.filter((node) => node !== null);
  return children.length > 1 ? { kind, children } : (children[0] ?? null);
}

function checkIndexesEmpty(fields: readonly Field[]): void {
  if (!fields.some(({ flags }) => flags.has('INDEXEMPTY')))
    throw new SearchError('Use `INDEXEMPTY` in field creation in order to index and query for empty strings');
}

class QueryParser {
  private readonly in: QueryText;
  private readonly index: IndexDefinition;
  private readonly options: QueryOptions;
  private readonly isDialect1: boolean;
  private readonly vectors: VectorQuery[] = [];
  private nodes = 0;
  private tags = 0;
  private synonyms = 0;
  private patterns = 0;
  private depth = 0;
  /** The number of `@field:` modifiers that enclose the current operand. */
  private modifiers = 0;

  constructor(text: string, index: IndexDefinition, options: QueryOptions) {
    this.in = new QueryText(text, options);
    this.index = index;
    this.options = options;
    this.isDialect1 = options.dialect === 1;
  }

  whole(): Query {
    const { inKeys, inFields, timeoutMs, scoring } = this.options;
    const scope = inFields?.length ? new Set(inFields.map((name) => this.index.field(name)?.number ?? -1)) : null;
    let filter = (this.peek() === '' ? null : this.expression(scope)) ?? NONE;
    const nearest = this.in.takes('=>') ? this.nearest() : null;
    if (this.peek() !== '') throw this.in.error();
    filter = joined('and', [filter, ...this.options.filters.map(([name, items]) => this.filter(name, items))])!;
    if (inKeys !== null) {
      this.countTags(inKeys.length);
      filter = { kind: 'and', children: [{ kind: 'keys', keys: inKeys }, filter] };
    }
    const distances = this.vectors.filter(({ distanceName }) => distanceName !== null);
    const distanceNames = distances.map(({ distanceName }) => distanceName!);
    const taken = distanceNames.find(
      (name, i) => this.index.field(name) !== undefined || distanceNames.indexOf(name) < i,
    );
    if (taken !== undefined) throw new SearchError(`Property \`${shown(taken)}\` already exists in schema`);
    return { filter, nearest, distances, distanceNames, timeoutMs, scoring };
  }

  private filter(name: string, items: readonly string[]): Node {
    this.countNode();
    return items.length === 2 ? this.range(name, items[0], items[1]) : this.circle(name, items);
  }

  private peek(): string {
    this.in.skipSeparators(!this.isDialect1);
    return this.in.char;
  }

  private expression(scope: Scope): Node | null {
    if (this.isDialect1) return this.sequence(() => this.union(() => this.operand(scope)));
    return this.union(() => this.sequence(() => this.operand(scope)));
  }

  private sequence(
    next: () => Node | null,
    goesOn = (): boolean => !['', ')', '|', '='].includes(this.peek()),
  ): Node | null {
    const nodes = [next()];
    while (goesOn()) nodes.push(next());
    return joined('and', nodes);
  }

  private union(next: () => Node | null): Node | null {
    const nodes = [next()];
    while (this.peek() === '|' && this.in.takes('|')) nodes.push(next());
    return joined('or', nodes);
  }

  /** Parses the operand of `-`, `~` or `@field:`. */
  private argument(scope: Scope): Node | null {
    const isAtText = (): boolean => this.peek() === '"' || this.in.isAtWord || this.in.isAtNumber;
    if (!this.isDialect1 || !isAtText()) return this.operand(scope);
    return this.sequence(() => this.union(() => this.operand(scope)), isAtText);
  }

  private operand(scope: Scope): Node | null {
    this.countNode();
    if (++this.depth > MAX_DEPTH) throw this.in.error('the query is nested too deeply');
    let node = this.atom(scope);
    this.depth--;
    const before = this.in.at;
    if (this.in.takes('=>') && this.in.takes('{')) {
      const weight = this.attributes(node?.kind === 'vectorRange' ? node : null);
      if (node !== null && weight !== 1) node = { kind: 'weighted', child: node, weight };
    } else this.in.at = before;
    return node;
  }

  private countNode(): void {
    if (++this.nodes > MAX_NODES) throw this.in.error(`a query can have at most ${MAX_NODES} parts`);
  }

  private countTags(count: number): void {
    this.tags += count;
    if (this.tags > MAX_TAGS) throw this.in.error(`a query can have at most ${MAX_TAGS} tags and keys`);
  }

  private atom(scope: Scope): Node | null {
    const text = this.in;
    const char = this.peek();
    if (text.takesAtOnce('(')) {
      const node = this.expression(scope);
      this.peek();
      text.expect(')');
      return node;
    }
    if (!text.isAtNumber && (text.takesAtOnce('-') || text.takesAtOnce('~'))) {
      const child = this.argument(scope);
      return child && { kind: char === '-' ? 'not' : 'optional', child };
    }
    if (text.takesAtOnce('@')) return this.fieldQuery(scope);
    if (char === '%') return this.fuzzy(scope);
    if (text.takesAtOnce('ismissing(')) return this.missing();
    if (text.isAtWildcard(this.isDialect1 ? 'oldWord' : 'word'))
      return this.pattern(TEXT_SPACE, scope, wildcardPattern(lowerCase(this.wildcard())));
    return this.term(scope);
  }

  /** Reads `*`, a word or a phrase, perhaps with a star at either end. */
  private term(scope: Scope): Node | null {
    const text = this.in;
    const isOpenBefore = text.takesAtOnce('*');
    const isQuoted = text.char === '"' || (text.char === "'" && !this.isDialect1);
    if (isOpenBefore && !isQuoted && !text.isAtWord && text.char !== '$') {
      if (this.modifiers > 0) throw text.error('* cannot be limited to a field');
      return { kind: 'all' };
    }
    const raw = isQuoted ? this.quoted() : (text.number() ?? text.wordOrParam());
    const isOpenAfter = text.takesAtOnce('*');
    if (isOpenBefore || isOpenAfter)
      return this.affix(TEXT_SPACE, scope, lowerCase(isQuoted ? unescaped(raw) : raw), isOpenBefore, isOpenAfter);
    if (raw === '') return this.emptyWord(scope);
    return isQuoted ? this.phrase(raw, scope) : this.word(lowerCase(raw), scope, !this.options.isVerbatim);
  }

  private word(text: string, scope: Scope, isStemmed: boolean): WordNode | null {
    const { index, options } = this;
    if (index.stopWords.has(text) && !options.keepsStopWords) return null;
    if (!isStemmed) return { kind: 'word', text, stem: null, scope };
    const word: WordNode = { kind: 'word', text, stem: (options.language ?? index.language).queryStem(text), scope };
    const ids = index.synonyms.groupsOfTerm.get(text);
    // As in Redis, a word is not expanded if none of its fields is stemmed.
    return ids === undefined || !hasStemmedField(index, scope) ? word : { ...word, synonyms: this.termsOfGroups(ids) };
  }

  private termsOfGroups(ids: readonly string[]): Set<string> {
    const groups = ids.map((id) => this.index.synonyms.groups.get(id)!);
    this.synonyms += groups.reduce((count, { size }) => count + size, 0);
    if (this.synonyms > MAX_SYNONYMS) throw this.in.error(`a query can have at most ${MAX_SYNONYMS} synonyms`);
    return new Set(groups.flatMap((group) => [...group]));
  }

  private emptyWord(scope: Scope): WordNode {
    const fields = this.index.fields.filter(({ type, number }) => type === 'TEXT' && (scope?.has(number) ?? true));
    if (fields.length > 0) checkIndexesEmpty(fields);
    return { kind: 'word', text: '', stem: null, scope };
  }

  /** Reads `w'pattern'`, perhaps in double quotes, and returns the pattern. */
  private wildcard(): string {
    const text = this.in;
    if (this.isDialect1) throw text.error("w'pattern' needs DIALECT 2");
    const hasQuotes = text.takesAtOnce('"');
    text.expect('w');
    const inside = this.quoted();
    if (hasQuotes) text.expect('"');
    const pattern = /^\$\w+$/.test(inside) ? text.valueOf(inside) : inside;
    if (pattern.length > MAX_WILDCARD_BYTES) throw text.error(`a pattern can have at most ${MAX_WILDCARD_BYTES} bytes`);
    return pattern;
  }

  private affix(space: number, scope: Scope, part: string, isOpenBefore: boolean, isOpenAfter: boolean): Node {
    return part.length < this.options.minAffixBytes
      ? NONE
      : this.pattern(space, scope, affixPattern(part, isOpenBefore, isOpenAfter));
  }

  private pattern(space: number, scope: Scope, pattern: WordPattern): Node {
    if (++this.patterns > MAX_PATTERNS) throw this.in.error(`a query can have at most ${MAX_PATTERNS} patterns`);
    return { kind: 'pattern', space, scope, ...pattern };
  }

  private fuzzy(scope: Scope): Node {
    let edits = 0;
    while (edits < 3 && this.in.takes('%')) edits++;
    const word = lowerCase(this.in.wordOrParam());
    for (let i = 0; i < edits; i++) this.in.expect('%');
    return this.pattern(TEXT_SPACE, scope, fuzzyPattern(word, edits));
  }

  private quoted(): string {
    const quote = this.in.char;
    this.in.at++;
    const inside = this.in.until(quote);
    this.in.at++;
    return inside;
  }

  private phrase(inside: string, scope: Scope): Node | null {
    const words: WordNode[] = [];
    eachWord(inside, (text) => {
      this.countNode();
      const word = this.word(text, scope, false);
      if (word !== null) words.push(word);
    });
    return words.length > 1 ? { kind: 'phrase', words, scope } : (words[0] ?? null);
  }

  private missing(): Node {
    this.in.expect('@');
    const field = this.knownField(this.in.word());
    this.in.expect(')');
    if (!field.flags.has('INDEXMISSING'))
      throw new SearchError(`'ismissing' requires field '${shown(field.name)}' to be defined with 'INDEXMISSING'`);
    return { kind: 'terms', space: MISSING_SPACE, texts: [String(field.number)] };
  }

  private knownField(name: string): Field {
    const field = this.index.field(name);
    if (field === undefined) throw new SearchError(`Unknown field at offset ${this.in.at} near ${shown(name)}`);
    return field;
  }

  /**
   * Returns the field if it is indexed with this type, and otherwise null, for no hits. Dialect 2 throws if the schema
   * has no such field of this type.
   */
  private fieldOfType(name: string, type: FieldType): Field | null {
    const field = this.isDialect1 ? this.index.field(name) : this.knownField(name);
    if (field?.type === type) return field.flags.has('NOINDEX') ? null : field;
    if (this.isDialect1) return null;
    throw this.in.error(`expected ${shown(name)} to be a ${type} field`);
  }

  private fieldQuery(outer: Scope): Node | null {
    const names = [this.fieldName()];
    while (this.in.takesAtOnce('|')) {
      this.countNode();
      this.in.takesAtOnce('@');
      names.push(this.fieldName());
    }
    const comparison = this.isDialect1
      ? undefined
      : ['==', '!=', '<=', '>=', '<', '>'].find((one) => this.in.takes(one));
    if (comparison !== undefined && names.length === 1) return this.comparison(names[0], comparison);
    this.in.expect(':');
    if (names.length === 1 && this.in.takes('{')) return this.tagList(this.fieldOfType(names[0], 'TAG'));
    if (names.length === 1 && this.in.takes('({')) return this.tagLists(this.fieldOfType(names[0], 'TAG'));
    if (names.length === 1 && this.in.takes('[')) return this.brackets(names[0]);
    const numbers = names.map((name) => this.fieldOfType(name, 'TEXT')?.number ?? -1);
    const isNarrowed = outer !== null && (!this.isDialect1 || this.options.inFields !== null);
    this.modifiers++;
    const node = this.argument(new Set(isNarrowed ? numbers.filter((number) => outer.has(number)) : numbers));
    this.modifiers--;
    return node;
  }

  /** LangChain does not escape the dot in `@metadata.year`. */
  private fieldName(): string {
    let name = this.in.word();
    while (this.in.takesAtOnce('.')) {
      this.countNode();
      name += `.${this.in.word()}`;
    }
    return name;
  }

  /** Parses the rest of `@field:({a}|{b})`, the form that LangChain generates to match any of several tags. */
  private tagLists(field: Field | null): Node {
    const lists = [this.tagList(field)];
    while (this.in.takes('|')) {
      this.countNode();
      this.in.expect('{');
      lists.push(this.tagList(field));
    }
    this.in.expect(')');
    return joined('or', lists)!;
  }

  private tagList(field: Field | null): Node {
    const texts: string[] = [];
    const patterns: Node[] = [];
    do {
      this.countTags(1);
      if (this.in.isAtWildcard('tag')) {
        this.countNode();
        const pattern = this.wildcard();
        if (field !== null)
          patterns.push(this.pattern(tagSpace(field), null, wildcardPattern(normalTag(field, pattern))));
        continue;
      }
      const { tag, isOpenBefore, isOpenAfter } = this.tag();
      if (field === null) continue;
      if (tag === '') checkIndexesEmpty([field]);
      if (!isOpenBefore && !isOpenAfter) texts.push(normalTag(field, tag));
      else {
        this.countNode();
        patterns.push(this.affix(tagSpace(field), null, normalTag(field, tag), isOpenBefore, isOpenAfter));
      }
    } while (this.in.takes('|'));
    this.in.expect('}');
    return field === null ? NONE : joined('or', [{ kind: 'terms', space: tagSpace(field), texts }, ...patterns])!;
  }

  private tag(): { tag: string; isOpenBefore: boolean; isOpenAfter: boolean } {
    const text = this.in;
    const isOpenBefore = text.takes('*');
    const isQuoted = text.char === '"' || (text.char === "'" && !this.isDialect1);
    if (isQuoted) return { tag: unescaped(this.quoted()), isOpenBefore, isOpenAfter: text.takes('*') };
    return { ...this.unquotedTag(text.until('|}')), isOpenBefore };
  }

  /**
   * Resolves the escapes and parameters of an unquoted tag, and detects a trailing `*`. Each word of the tag can be a
   * parameter.
   */
  private unquotedTag(raw: string): { tag: string; isOpenAfter: boolean } {
    const text = this.in;
    // `tag` is the result for raw[0, resolved).
    let [tag, resolved] = ['', 0];
    // The offset after the last character other than unescaped whitespace, and whether that character is an unescaped
    // `*`.
    let end = 0;
    let isOpenAfter = false;
    for (let at = 0; at < raw.length; at++) {
      if (raw.charCodeAt(at) <= 32) continue;
      const isInWord = at > 0 && at === end;
      if (isOpenAfter || raw[at] === '{' || (raw[at] === '$' && isInWord))
        throw text.error('inside a tag, *, { and $ need a backslash');
      isOpenAfter = raw[at] === '*';
      if (raw[at] === '$') {
        if (at > 0) this.countTags(1);
        const name = PARAM_NAME.exec(raw.slice(at + 1))![0];
        tag += unescaped(raw.slice(resolved, at)) + text.termParam(unescaped(name));
        at += name.length;
        resolved = at + 1;
      } else if (raw[at] === '\\') at++;
      end = at + 1;
    }
    if (end === 0) throw text.error();
    if (raw[0] === '%' && raw[end - 1] === '%') throw text.error('tags have no fuzzy matching');
    return { tag: tag + unescaped(raw.slice(resolved, end - +isOpenAfter)), isOpenAfter };
  }

  private comparison(name: string, comparison: string): Node {
    this.in.skipSpaces();
    const item = /^[\w$.+-]*/.exec(this.in.text.slice(this.in.at, this.in.at + 400))![0];
    this.in.at += item.length;
    const bound = comparison.length === 1 ? `(${item}` : item;
    const node = this.range(name, comparison[0] === '<' ? '-inf' : bound, comparison[0] === '>' ? 'inf' : bound);
    return comparison === '!=' ? { kind: 'not', child: node } : node;
  }

  private brackets(name: string): Node {
    const items: string[] = [];
    while (!this.in.takes(']')) {
      if (items.length === 4) throw this.in.error();
      items.push(this.in.takes('(') ? `(${this.in.item()}` : this.in.item());
    }
    if (items.length === 3 && items[0].toUpperCase() === 'VECTOR_RANGE') {
      const radius = this.in.numberOf(items[1]);
      if (radius < 0) throw this.in.error('the radius is negative');
      return this.addVector({ kind: 'vectorRange' as const, radius, ...this.vectorQuery(name, items[2]) });
    }
    if (items.length === 4) return this.circle(name, items);
    if (items.length === 2 || (items.length === 1 && !this.isDialect1 && items[0][0] !== '('))
      return this.range(name, items[0], items.at(-1)!);
    throw this.in.error();
  }

  private range(name: string, ...bounds: [string, string]): Node {
    const [excludesMin, excludesMax] = bounds.map((bound) => bound[0] === '(');
    const [min, max] = bounds.map((bound) => this.in.numberOf(bound.replace(/^\(/, '')));
    const field = this.fieldOfType(name, 'NUMERIC');
    return field === null ? NONE : { kind: 'range', field, min, max, excludesMin, excludesMax };
  }

  private circle(name: string, items: readonly string[]): Node {
    const [longitude, latitude, radius] = items.slice(0, 3).map((item) => this.in.numberOf(item));
    const unit = METERS[this.in.valueOf(items[3]).toLowerCase()];
    if (typeof unit !== 'number') throw this.in.error('the unit must be m, km, mi or ft');
    if (!isValidPoint(longitude, latitude) || radius < 0) throw this.in.error('invalid position or radius');
    const field = this.fieldOfType(name, 'GEO');
    return field === null ? NONE : { kind: 'circle', field, longitude, latitude, meters: radius * unit };
  }

  private vectorQuery(name: string, item: string): VectorQuery {
    const field = this.knownField(name);
    if (field.vector === null) throw this.in.error(`expected ${shown(name)} to be a VECTOR field`);
    if (item[0] !== '$') throw this.in.error('the vector must be a parameter');
    const { dimensions, numberType } = field.vector;
    const blob = this.in.valueOf(item);
    const bytes = dimensions * NUMBER_BYTES[numberType];
    const start = 'Error parsing vector similarity query: query vector';
    if (blob.length !== bytes)
      throw new SearchError(`${start} blob size (${blob.length}) does not match index's expected size (${bytes}).`);
    const vector = new Float64Array(dimensions);
    if (!readVector(Buffer.from(blob, 'latin1'), 0, numberType, vector))
      throw new SearchError(`${start} is not finite`);
    return { field, vector, parameter: item, distanceName: null };
  }

  private addVector<One extends VectorQuery>(one: One): One {
    if (this.vectors.push(one) > MAX_VECTORS) throw this.in.error(`a query can have at most ${MAX_VECTORS} vectors`);
    return one;
  }

  private nearest(): Query['nearest'] {
    const text = this.in;
    text.expect('[');
    if (text.item().toUpperCase() !== 'KNN') throw text.error();
    const count = text.numberOf(text.item());
    if (!Number.isInteger(count) || count < 0 || count > MAX_RESULTS)
      throw text.error(`k must be from 0 to ${MAX_RESULTS}`);
    text.expect('@');
    const name = unescaped(text.item());
    const nearest = this.addVector({ ...this.vectorQuery(name, text.item()), count });
    nearest.distanceName = `__${name}_score`;
    while (!text.takes(']')) {
      const [option, value] = [text.item().toLowerCase(), text.valueOf(text.item())];
      if (option === 'as') nearest.distanceName = unescaped(value);
      else if (!tuneSearch(nearest, option, value)) throw text.error(`unknown option ${shown(option)}`);
    }
    if (text.takes('=>')) {
      text.expect('{');
      if (this.attributes(nearest) !== 1) throw notSupported('the attribute $weight of KNN');
    }
    return nearest;
  }

  /**
   * Parses the query attributes after `=>{`, applies vector attributes to `vector`, and returns `$weight` (1 by
   * default).
   */
  private attributes(vector: VectorQuery | null): number {
    const text = this.in;
    let weight = 1;
    while (!text.takes('}')) {
      text.expect('$');
      const name = text.word().toLowerCase();
      text.expect(':');
      const item = text.item();
      text.takes(';');
      if (name === 'weight') weight = text.numberOf(item);
      else if (vector !== null && name === 'yield_distance_as') vector.distanceName = text.valueOf(item);
      else if (vector === null || !tuneSearch(vector, name, text.valueOf(item)))
        throw notSupported(`the attribute $${name}`);
      if (!(weight >= 0 && weight <= 1e9)) throw text.error('invalid weight');
    }
    return weight;
  }
}
