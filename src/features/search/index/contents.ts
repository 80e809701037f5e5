/** Extracts the indexed field values of one document from its key. */
import { createHash } from 'node:crypto';
import { afterEachServer } from '../../../env/module-state.ts';
import { isValidPoint } from '../../../storage/types/geo/geo-hash.ts';
import { numberOf } from '../argument-cursor.ts';
import type { Field, IndexDefinition } from '../definitions/schema.ts';
import { BadValue, type KeyReader } from './key-reader.ts';
import { trimmed } from './tokens.ts';

/**
 * The term dictionary is divided into namespaces ("spaces"). All TEXT fields share this one, and each TAG field has its
 * own.
 */
export const TEXT_SPACE = 0;
export const MISSING_SPACE = 1;
export const tagSpace = (field: Field): number => 2 + field.number;
/**
 * A GEO value is stored as two consecutive (field, value) pairs: the latitude under the field's number, then the
 * longitude under this pseudo field number.
 */
export const LONGITUDE = -1;

/** The pseudo field number under which a document with long texts stores their digest. */
export const DIGEST = -2;
const MIN_DIGESTED_BYTES = 2048;

/** The string values of one field, which are tokenized when the document is indexed. */
export interface FieldTexts {
  readonly space: number;
  readonly field: Field;
  readonly texts: readonly string[];
}

/** The indexed values of one document. The constructor reads them from the key, so it requires the shard's latch. */
export class Contents {
  readonly texts: FieldTexts[] = [];
  /** The numeric values, as a flat list of (field number, value) pairs. */
  readonly numbers: number[] = [];
  /**
   * The vectors, keyed by field number. Several vectors of one field are concatenated. Valid only until the next
   * document is read.
   */
  readonly vectors = new Map<number, Float64Array>();
  /** The digest of the texts, or NaN if there is none, so that it never equals another digest. */
  digest = Number.NaN;
  /** The total length of `texts`, plus one byte per string. */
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
   * Computes a digest of long texts and appends it to `numbers`, so that an update of other fields can skip
   * tokenization. `salt` must be unknown to clients.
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

/** A reused buffer that contains the vectors of the most recently read document. */
let vectorNumbers = new Float64Array(0);
afterEachServer(() => (vectorNumbers = new Float64Array(0)));
