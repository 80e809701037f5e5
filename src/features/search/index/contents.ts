/** What an index keeps of one document, read from its key. */
import { createHash } from 'node:crypto';
import { isValidPoint } from '../../../storage/types/geo/geo-hash.ts';
import type { Field, IndexDefinition } from '../definitions/schema.ts';
import { numberOf } from '../words.ts';
import { BadValue, type KeyReader } from './key-reader.ts';
import { trimmed } from './tokens.ts';

/** The terms of all TEXT fields share a space of the dictionary. Each TAG field has one of its own. */
export const TEXT_SPACE = 0;
export const MISSING_SPACE = 1;
export const tagSpace = (field: Field): number => 2 + field.number;
/** A GEO field has the latitude under its number, and right behind it the longitude under this one. */
export const LONGITUDE = -1;

/** A document with long texts has their digest under this number. */
export const DIGEST = -2;
const MIN_DIGESTED_BYTES = 2048;

/** The texts of one field, which are split into terms when they are indexed. */
export interface FieldTexts {
  readonly space: number;
  readonly field: Field;
  readonly texts: readonly string[];
}

/** The constructor reads all indexed fields of the reader's key, so it needs the shard's latch. */
export class Contents {
  readonly texts: FieldTexts[] = [];
  /** Pairs of a field's number and a value. */
  readonly numbers: number[] = [];
  /**
   * The vectors by the number of their field; several lie one behind the other. They are valid until the next document
   * is read.
   */
  readonly vectors = new Map<number, Float64Array>();
  /** It is NaN without one, and so equals no other. */
  digest = Number.NaN;
  /** The bytes of `texts`, with one more for each of them. */
  textBytes = 0;
  private dimensions = 0;

  /** Throws BadValue. */
  constructor(index: IndexDefinition, reader: KeyReader) {
    for (const field of index.fields) {
      if (!field.isKept) continue;
      const isThere = field.type === 'VECTOR' ? this.addVector(field, reader) : this.addValues(field, reader);
      if (!isThere && field.flags.has('INDEXMISSING'))
        this.texts.push({ space: MISSING_SPACE, field, texts: [String(field.number)] });
    }
    for (const { texts } of this.texts) for (const text of texts) this.textBytes += text.length + 1;
  }

  /**
   * Adds the digest of long texts to the numbers, so that a change of other fields need not split them again. `salt`
   * must be secret.
   */
  addDigest(salt: number): void {
    if (this.textBytes < MIN_DIGESTED_BYTES) return;
    const hash = createHash('sha1').update(String(salt));
    for (const { space, field, texts } of this.texts) {
      hash.update(`;${space},${field.number},${texts.map(({ length }) => length)}:`);
      hash.update(texts.join(''), 'latin1');
    }
    this.digest = hash.digest().readUIntLE(0, 6);
    this.numbers.push(DIGEST, this.digest);
  }

  private addVector(field: Field, reader: KeyReader): boolean {
    const vector = field.hasSeveralMatches ? reader.vectors(field) : this.readVector(field, reader);
    if (vector !== null) this.vectors.set(field.number, vector);
    return vector !== null;
  }

  private readVector(field: Field, reader: KeyReader): Float64Array | null {
    const start = this.dimensions;
    this.dimensions += field.vector!.dimensions;
    if (this.dimensions > vectorNumbers.length) vectorNumbers = new Float64Array(this.dimensions);
    const vector = vectorNumbers.subarray(start, this.dimensions);
    return reader.vector(field, vector) ? vector : null;
  }

  private addValues(field: Field, reader: KeyReader): boolean {
    const values = reader.values(field);
    if (values === null) return false;
    if (field.type === 'TEXT') this.texts.push({ space: TEXT_SPACE, field, texts: values });
    else if (field.type === 'TAG') this.texts.push({ space: tagSpace(field), field, texts: values });
    else for (const value of values) this.addNumbers(field, value);
    return true;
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
