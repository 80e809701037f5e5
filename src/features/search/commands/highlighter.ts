/**
 * The HIGHLIGHT and SUMMARIZE options of FT.SEARCH. They rewrite the loaded field values of the hits, in steps that
 * need no latch.
 */
import type { Budget } from '../../../engine/api/budget.ts';
import { TopK } from '../../vectors/top-k.ts';
import type { ArgumentCursor } from '../argument-cursor.ts';
import type { Field, IndexDefinition } from '../definitions/schema.ts';
import { MAX_LOADED_BYTES } from '../index/key-reader.ts';
import { eachWord, IS_WORD_BYTE } from '../index/tokens.ts';
import type { Hit, HitContents } from '../query/find-hits.ts';
import { queryWords, WordFinder } from '../query/query-words.ts';
import type { Query } from '../query/syntax.ts';
import { NO_LATCH, type SearchCall, type Steps } from '../search-call.ts';
import { SearchError, shown } from '../search-error.ts';

/** LEN is converted to bytes at this many bytes per word, so that summaries have the same length as in Redis. */
const BYTES_PER_WORD = 6;
/** Matches with at most this many words between them are in the same fragment. */
const MAX_GAP = 7;
/** A summary without matches omits at most this many bytes to end at a word boundary. */
const MAX_OMITTED_BYTES = 48;
const MATCH_BYTES = 160;
const WORK = { byte: 16, word: 64, match: 64 } as const;

/** An occurrence of a query term at text[start, end). */
interface Match {
  readonly start: number;
  readonly end: number;
  /** The token position: the number of words before the match. */
  readonly position: number;
  /** The index of the query term that matched. */
  readonly word: number;
}

/** A run of matches, from index `first` to `last` inclusive, that contains `words` distinct query terms. */
interface Fragment {
  readonly first: number;
  readonly last: number;
  readonly words: number;
}

/** The fields to which HIGHLIGHT or SUMMARIZE applies, or null if the option was not given. */
type Chosen = ReadonlySet<Field> | null;

/** Parses and applies the HIGHLIGHT and SUMMARIZE options of one command. Methods throw SearchError or BudgetError. */
export class Highlighter {
  private readonly index: IndexDefinition;
  private readonly budget: Budget;
  private highlighted: Chosen = null;
  private tags = ['<b>', '</b>'];
  private summarized: Chosen = null;
  private fragments = 3;
  private contextWords = 20;
  private separator = '... ';

  constructor({ index, budget }: SearchCall) {
    this.index = index;
    this.budget = budget;
  }

  get shortensTexts(): boolean {
    return this.summarized !== null;
  }

  get isUsed(): boolean {
    return this.highlighted !== null || this.summarized !== null;
  }

  /** Consumes a HIGHLIGHT or SUMMARIZE clause if one comes next. Returns true if it did. */
  take(words: ArgumentCursor): boolean {
    if (words.takes('HIGHLIGHT')) {
      this.highlighted = this.takeFields(words, this.highlighted);
      if (words.takes('TAGS')) this.tags = [words.next('TAGS'), words.next('TAGS')];
      return true;
    }
    if (!words.takes('SUMMARIZE')) return false;
    this.summarized = this.takeFields(words, this.summarized);
    for (;;) {
      if (words.takes('FRAGS')) this.fragments = words.count('FRAGS');
      else if (words.takes('LEN')) this.contextWords = words.count('LEN');
      else if (words.takes('SEPARATOR')) this.separator = words.next('SEPARATOR');
      else return true;
    }
  }

  private takeFields(words: ArgumentCursor, before: Chosen): Chosen {
    if (!this.index.allowsHighlighting) throw new SearchError('HIGHLIGHT and SUMMARIZE need an index without NOHL');
    if (before !== null) throw new SearchError('HIGHLIGHT and SUMMARIZE can each be given only once');
    const named = (words.takes('FIELDS') ? words.list('FIELDS') : []).map((name) => {
      const field = this.index.field(name);
      if (field === undefined) throw new SearchError(`Property \`${shown(name)}\` is not in schema`);
      return field;
    });
    const fields = named.length > 0 ? named : this.index.fields;
    return new Set(fields.filter(({ type, flags }) => type === 'TEXT' && !flags.has('NOINDEX')));
  }

  /** Highlights and summarizes the field values of `hits` in place. `contents` describes how the fields were loaded. */
  *apply(hits: readonly Hit[], query: Query, contents: HitContents): Steps {
    const { index, budget } = this;
    if (index.isJson && contents.loadsAll)
      throw new SearchError('ERR HIGHLIGHT and SUMMARIZE need RETURN with the fields of a JSON document');
    const chosen = new Set([...(this.highlighted ?? []), ...(this.summarized ?? [])]);
    // If several fields share a path, prefer one that uses stemming, because it matches everything that the others
    // match.
    const byPath = new Map<string, Field>();
    for (const field of chosen)
      if (!byPath.has(field.path) || !field.flags.has('NOSTEM')) byPath.set(field.path, field);
    const named = new Map(contents.fields.map(({ name, source, field }) => [name, field ?? byPath.get(source)]));
    const finder = new WordFinder(queryWords(query.filter), index.language, budget);
    let markedBytes = 0;
    for (const { fields } of hits)
      for (const [name, text] of fields) {
        if (budget.needsPause(WORK.word)) yield NO_LATCH;
        const field = named.has(name) ? named.get(name) : byPath.get(name);
        if (field === undefined || !chosen.has(field)) continue;
        const matches = yield* this.matchesIn(text, field, finder);
        const tags = this.highlighted?.has(field) ? this.tags : ['', ''];
        const marked = new HighlightedText(text, matches, tags, budget);
        if (this.summarized?.has(field)) yield* this.summarize(marked);
        else yield* marked.copy(0, text.length, 0, matches.length - 1);
        const { result } = marked;
        markedBytes += result.length;
        budget.checkReply(markedBytes);
        fields.set(name, result);
        budget.release(matches.length * MATCH_BYTES);
      }
  }

  private *matchesIn(text: string, field: Field, finder: WordFinder): Steps<Match[]> {
    const { budget, index } = this;
    const matches: Match[] = [];
    budget.allowFor(0, text.length);
    for (let start = 0, position = 0; start < text.length; start++) {
      const end = wordEnd(text, start);
      if (end > start) {
        let word: number | undefined;
        eachWord(text.slice(start, end), (indexed) => {
          if (!index.stopWords.has(indexed)) word ??= finder.find(indexed, field)[0];
        });
        if (word !== undefined) {
          budget.hold(MATCH_BYTES);
          matches.push({ start, end, position, word });
        }
        position++;
      }
      if (budget.needsPause(WORK.word + (end - start) * WORK.byte)) {
        yield NO_LATCH;
        budget.allowFor(0, text.length);
      }
      start = end;
    }
    return matches;
  }

  /** Appends the best fragments to `marked` in document order, or the beginning of the text if nothing matches. */
  private *summarize(marked: HighlightedText): Steps {
    const { text, matches } = marked;
    marked.joinsLines = true;
    if (matches.length === 0) {
      yield* marked.copy(0, headEnd(text, (this.fragments * this.contextWords + 1) * BYTES_PER_WORD - 1), 0, -1);
      return;
    }
    let copied = 0;
    for (const { first, last } of yield* this.bestFragments(matches)) {
      const between = matches[last].position - matches[first].position - (last - first);
      const context = Math.max(Math.floor((this.contextWords - between) / 2), 0) * BYTES_PER_WORD;
      const earliest = Math.max(matches[first].start - context + 1, matches[first - 1]?.end ?? 0, copied);
      const latest = Math.min(matches[last].end + context, (matches[last + 1]?.start ?? Number.POSITIVE_INFINITY) - 1);
      copied = endBefore(text, matches[last].end, latest);
      yield* marked.copy(startAfter(text, earliest, matches[first].start), copied, first, last);
      marked.add(this.separator);
    }
  }

  /**
   * Groups the matches into fragments and returns the best ones in document order. Fragments rank by distinct query
   * terms, then by number of matches.
   */
  private *bestFragments(matches: readonly Match[]): Steps<Fragment[]> {
    const best = new TopK<Fragment>(
      this.fragments,
      (a, b) => b.words - a.words || b.last - b.first - (a.last - a.first) || a.first - b.first,
    );
    const words = new Set<number>();
    for (let first = 0, last = 0; last < matches.length; last++) {
      if (this.budget.needsPause(WORK.match)) yield NO_LATCH;
      words.add(matches[last].word);
      if (last + 1 < matches.length && matches[last + 1].position - matches[last].position <= MAX_GAP + 1) continue;
      best.offer({ first, last, words: words.size });
      words.clear();
      first = last + 1;
    }
    const byFirst = new Array<Fragment | null>(matches.length).fill(null);
    while (best.size > 0) {
      if (this.budget.needsPause(WORK.match)) yield NO_LATCH;
      byFirst[best.last.first] = best.last;
      best.takeLast();
    }
    return byFirst.filter((fragment) => fragment !== null);
  }
}

/**
 * Builds a highlighted or summarized string from slices of the original. Its size is charged to the budget, because
 * tags and separators can multiply its length.
 */
class HighlightedText {
  readonly text: string;
  readonly matches: readonly Match[];
  /** If true, each run of whitespace is collapsed to one space. */
  joinsLines = false;
  private readonly tags: readonly string[];
  private readonly budget: Budget;
  private readonly pieces: string[] = [];
  private bytes = 0;

  constructor(text: string, matches: readonly Match[], tags: readonly string[], budget: Budget) {
    this.text = text;
    this.matches = matches;
    this.tags = tags;
    this.budget = budget;
  }

  get result(): string {
    return this.pieces.join('');
  }

  add(piece: string): void {
    this.bytes += piece.length;
    if (this.bytes > MAX_LOADED_BYTES) throw new SearchError('ERR a value is too long for the reply to a query');
    this.budget.hold(piece.length);
    this.pieces.push(piece);
  }

  /** Adds text[start, end), with tags around the matches from `first` to `last`. */
  *copy(start: number, end: number, first: number, last: number): Steps {
    let at = start;
    for (let i = first; i <= last; i++) {
      const match = this.matches[i];
      this.addPlain(at, match.start);
      this.add(this.tags[0] + this.text.slice(match.start, match.end) + this.tags[1]);
      if (this.budget.needsPause(WORK.match + match.end - at)) yield NO_LATCH;
      at = match.end;
    }
    this.addPlain(at, end);
  }

  private addPlain(start: number, end: number): void {
    const piece = this.text.slice(start, end);
    this.add(this.joinsLines ? piece.replace(/[\t-\r ]+/g, ' ') : piece);
  }
}

/**
 * Returns the end of the word that starts at `start`, or `start` if no word starts there. A backslash escapes the next
 * character, which then belongs to the word.
 */
function wordEnd(text: string, start: number): number {
  for (let at = start; ; at++) {
    if (text[at] === '\\' && at + 1 < text.length) at++;
    else if (!isInWord(text, at)) return at;
  }
}

function isInWord(text: string, at: number): boolean {
  return at >= 0 && at < text.length && IS_WORD_BYTE[text.charCodeAt(at)] === 1;
}

/** Returns the first offset in [earliest, latest] at which a word or the text starts, or `latest` if there is none. */
function startAfter(text: string, earliest: number, latest: number): number {
  let at = Math.min(earliest, latest);
  if (at === 0) return 0;
  while (at < latest && (isInWord(text, at - 1) || !isInWord(text, at))) at++;
  return at;
}

/** Returns the last offset in [earliest, latest] at which a word or the text ends, or `earliest` if there is none. */
function endBefore(text: string, earliest: number, latest: number): number {
  if (latest >= text.length) return text.length;
  let at = latest;
  while (at > earliest && (isInWord(text, at) || !isInWord(text, at - 1))) at--;
  return at;
}

/**
 * Returns the end of a prefix of at most `maxBytes`. It is the end of a word if one is near, and otherwise the end of a
 * UTF-8 character, because languages such as Chinese have no spaces.
 */
function headEnd(text: string, maxBytes: number): number {
  const earliest = Math.max(maxBytes - MAX_OMITTED_BYTES, 0);
  let end = endBefore(text, earliest, maxBytes);
  if (end > earliest || end === text.length) return end;
  for (end = maxBytes; end > earliest && (text.charCodeAt(end) & 0xc0) === 0x80;) end--;
  return end;
}
