/** What an index keeps of one document, read from its key. */
import { isValidPoint } from '../../../storage/types/geo-hash.ts';
import type { Field, IndexDefinition } from '../definitions/schema.ts';
import { numberOf } from '../words.ts';
import { BadValue, type KeyReader } from './key-reader.ts';
import { eachTag, eachWord, trimmed } from './tokens.ts';

/** The terms of all TEXT fields share a space of the dictionary. Each TAG field has one of its own. */
export const TEXT_SPACE = 0;
export const MISSING_SPACE = 1;
export const tagSpace = (field: Field): number => 2 + field.number;
/** A GEO field has the latitude under its number, and right behind it the longitude under this one. */
export const LONGITUDE = -1;

/** The terms of one field, each with the number of its occurrences. */
export interface FieldTerms {
  readonly space: number;
  readonly field: number;
  readonly counts: Map<string, number>;
}

export class Contents {
  readonly terms: FieldTerms[] = [];
  /** Pairs of a field's number and a value. */
  readonly numbers: number[] = [];
  /** The vectors by the number of their field. They are valid until the next document is read. */
  readonly vectors = new Map<number, Float64Array>();
  /** The number of words, without stop words. */
  length = 0;
  private readonly index: IndexDefinition;
  private dimensions = 0;

  /** Throws BadValue. */
  constructor(index: IndexDefinition, reader: KeyReader) {
    this.index = index;
    for (const field of index.fields) {
      if (field.flags.has('NOINDEX') && field.type !== 'NUMERIC') continue;
      const isThere = field.type === 'VECTOR' ? this.addVector(field, reader) : this.addValues(field, reader);
      if (!isThere && field.flags.has('INDEXMISSING')) this.counter(MISSING_SPACE, field)(String(field.number));
    }
  }

  private counter(space: number, field: Field): (term: string) => void {
    const counts = new Map<string, number>();
    this.terms.push({ space, field: field.number, counts });
    return (term) => void counts.set(term, (counts.get(term) ?? 0) + 1);
  }

  private addVector(field: Field, reader: KeyReader): boolean {
    const start = this.dimensions;
    this.dimensions += field.vector!.dimensions;
    if (this.dimensions > vectorNumbers.length) vectorNumbers = new Float64Array(this.dimensions);
    const vector = vectorNumbers.subarray(start, this.dimensions);
    if (!reader.vector(field, vector)) return false;
    this.vectors.set(field.number, vector);
    return true;
  }

  private addValues(field: Field, reader: KeyReader): boolean {
    const values = reader.values(field);
    if (values === null) return false;
    if (field.type === 'TEXT') this.addWords(field, values);
    else if (field.type === 'TAG') {
      const count = this.counter(tagSpace(field), field);
      for (const value of values) eachTag(field, value, count);
    } else for (const value of values) this.addNumbers(field, value);
    return true;
  }

  private addWords(field: Field, values: readonly string[]): void {
    const count = this.counter(TEXT_SPACE, field);
    const { stopWords } = this.index;
    for (const value of values) {
      if (value === '' && field.flags.has('INDEXEMPTY')) count('');
      eachWord(value, (word) => {
        if (stopWords.has(word)) return;
        count(word);
        this.length++;
      });
    }
  }

  private addNumbers(field: Field, value: string): void {
    if (field.type === 'NUMERIC') {
      const number = numberOf(value);
      if (Number.isNaN(number)) throw new BadValue(`Invalid numeric value in the field ${field.name}`);
      this.numbers.push(field.number, number);
      return;
    }
    const parts = value.length > 200 ? [] : trimmed(value).split(/ *, *| +/);
    const [longitude, latitude] = parts.map(numberOf);
    if (parts.length !== 2 || Number.isNaN(longitude + latitude) || !isValidPoint(longitude, latitude))
      throw new BadValue(`Invalid geo string in the field ${field.name}`);
    this.numbers.push(field.number, latitude, LONGITUDE, longitude);
  }
}

/** The vectors of the document that was read last. */
let vectorNumbers = new Float64Array(0);
