/** Reads the fields of one hash or JSON document. The caller must hold the shard's latch. All strings are latin1. */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Budget } from '../../../engine/api/budget.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { TYPE_HASH } from '../../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { JsonError } from '../../json/json-error.ts';
import type { Path } from '../../json/path/path-syntax.ts';
import { allMatches } from '../../json/path/select-values.ts';
import { TYPE_JSON } from '../../json/store/documents.ts';
import { ByteCount, type JsonValue } from '../../json/store/json-value.ts';
import { openDocument } from '../../json/stored-documents.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { NUMBER_BYTES, readVector, roundToType } from '../../vectors/distances.ts';
import type { Field, IndexDefinition } from '../definitions/schema.ts';
import { SearchError } from '../search-error.ts';

/**
 * The maximum total size of a document's indexed values, which are converted to strings and processed under the latch.
 */
const MAX_INDEXED_BYTES = 4 * 2 ** 20;
/** The maximum length of a single value in a query reply. */
export const MAX_LOADED_BYTES = 256 * 2 ** 20;
/** The overhead that each JSON value adds when counting towards MAX_INDEXED_BYTES. */
const VALUE_BYTES = 16;
const WORK_PER_LOOK_UP = 64;

/** Thrown for a field value that prevents its document from being indexed. */
export class BadValue extends Error {}

/**
 * Returns true if an error from `values` or `vector` was caused by the document's contents, rather than by a resource
 * limit.
 */
export function isBadValue(error: unknown): error is Error {
  return error instanceof BadValue || error instanceof JsonError;
}

/** Returns the type id of the keys that an index covers: TYPE_JSON or TYPE_HASH. */
export function typeOfKeys(index: IndexDefinition): number {
  return index.isJson ? TYPE_JSON : TYPE_HASH;
}

/** A reader for one entry. It is valid only until that key changes or the latch is released. */
export class KeyReader {
  /**
   * Called with the length of a long value before `text` or `eachHashField` copies it. May throw to prevent the copy.
   */
  beforeLongCopy: ((bytes: number) => void) | null = null;
  private readonly ks: Keyspace;
  private readonly entry: Handle;
  private readonly nowMs: number;
  private readonly budget: Budget;
  private indexedBytes = 0;

  /**
   * Hash fields that have expired by Unix time `nowMs` are treated as missing. All methods charge `budget`, and throw
   * its errors.
   */
  constructor(ks: Keyspace, entry: Handle, nowMs: number, budget: Budget) {
    this.budget = budget;
    this.ks = ks;
    this.entry = entry;
    this.nowMs = nowMs;
  }

  /**
   * Returns the next Unix time in ms at which the key or one of its live fields expires, or Infinity. Returns 0 if the
   * key, or every field of the hash, has already expired.
   */
  nextExpiry(): number {
    const { ks, entry, nowMs } = this;
    const own = ks.expiryOf(entry) < 0 ? Number.POSITIVE_INFINITY : ks.expiryOf(entry);
    if (own <= nowMs) return 0;
    if (ks.typeOf(entry) !== TYPE_HASH) return own;
    const hashes = this.openHash();
    if (hashes.firstExpiry() > nowMs) return Math.min(own, hashes.firstExpiry());
    let next = 0;
    for (hashes.rewind(); hashes.next();) {
      const expiry = hashes.expiryAt(hashes.at);
      next = Math.min(next || own, expiry < 0 ? own : expiry);
    }
    return next;
  }

  /** Returns the values of a non-vector field as strings, or null if the field is missing. Throws BadValue. */
  values(field: Field): string[] | null {
    if (field.jsonPath === null) {
      const hashes = this.loadHashValue(field.path);
      if (hashes === null) return null;
      this.spend(hashes.vEnd - hashes.vStart);
      return [textOfBytes(hashes.vBuf, hashes.vStart, hashes.vEnd)];
    }
    const matches = this.select(field.jsonPath);
    if (matches.length === 0) return null;
    const texts: string[] = [];
    const add = (value: JsonValue): void => {
      if (value.isNull) return;
      const fits =
        field.type === 'NUMERIC'
          ? value.isNumber
          : value.isString || (field.type === 'TAG' && value.kind === 'boolean');
      if (!fits) throw new BadValue(`Invalid JSON type: ${value.kind} in the ${field.type} field ${field.name}`);
      this.spend((value.isString ? value.length() : value.end - value.start) + VALUE_BYTES);
      texts.push(scalarText(value));
    };
    for (const match of matches) {
      if (match.isArray) match.each(add);
      else add(match);
    }
    return texts;
  }

  /** Reads a single-valued vector field into `out`. Returns false if the field is missing. Throws BadValue. */
  vector(field: Field, out: Float64Array): boolean {
    const { numberType } = field.vector!;
    if (field.jsonPath === null) {
      const hashes = this.loadHashValue(field.path);
      if (hashes === null) return false;
      const fits = hashes.vEnd - hashes.vStart === out.length * NUMBER_BYTES[numberType];
      if (!fits || !readVector(hashes.vBuf, hashes.vStart, numberType, out)) throw noVector(field);
      return true;
    }
    const [match] = this.select(field.jsonPath);
    if (match === undefined || match.isNull) return false;
    readJsonVector(field, match, out);
    return true;
  }

  /**
   * Returns the concatenated vectors of a field whose JSONPath can match several values, or null if there are none.
   * Throws BadValue.
   */
  vectors(field: Field): Float64Array | null {
    const { dimensions } = field.vector!;
    const matches = this.select(field.jsonPath!).filter((match) => !match.isNull);
    if (matches.length === 0) return null;
    // If the matches are numbers rather than arrays, they are the components of a single vector.
    const all = matches[0].isNumber ? [matches] : matches;
    this.spend(all.length * (dimensions * NUMBER_BYTES.FLOAT32 + VALUE_BYTES));
    const out = newArray(Float64Array, all.length * dimensions);
    for (const [i, one] of all.entries())
      readJsonVector(field, one, out.subarray(i * dimensions, (i + 1) * dimensions));
    return out;
  }

  /**
   * Returns a hash field, or the first match of `jsonPath`, formatted for a reply. Returns null if it is missing.
   * Throws SearchError or JsonError.
   */
  text(name: string, jsonPath: Path | null): string | null {
    if (jsonPath === null) {
      const hashes = this.loadHashValue(name);
      return hashes === null ? null : this.copyText(hashes.vBuf, hashes.vStart, hashes.vEnd);
    }
    try {
      return this.jsonText(jsonPath);
    } catch (error) {
      // The step may already have modified the index, so any error other than a CommandError would terminate the
      // process.
      throw isAllocationFailure(error) ? new SearchError(ERR.NO_BUFFER) : error;
    }
  }

  private jsonText(jsonPath: Path): string | null {
    const [match] = this.select(jsonPath);
    if (match === undefined) return null;
    this.checkCopy(loadedLength(match));
    if (match.isString) return scalarText(match);
    const { buf, start, end } = match.node === 0 && !match.isArray && !match.isObject ? match : match.copy();
    return textOfBytes(buf, start, end);
  }

  eachHashField(visit: (name: string, value: string) => void): void {
    const hashes = this.openHash();
    for (hashes.rewind(); hashes.next();) {
      hashes.loadField(hashes.at);
      const name = this.copyText(hashes.fBuf, hashes.fStart, hashes.fEnd);
      hashes.loadValue(hashes.at);
      visit(name, this.copyText(hashes.vBuf, hashes.vStart, hashes.vEnd));
    }
  }

  private copyText(buf: Buffer, start: number, end: number): string {
    this.checkCopy(end - start);
    return textOfBytes(buf, start, end);
  }

  private checkCopy(bytes: number): void {
    if (bytes > MAX_LOADED_BYTES) throw new SearchError('ERR a value is too long for the reply to a query');
    if (bytes > FEATURE_THRESHOLDS.longIndexedValueBytes) this.beforeLongCopy?.(bytes);
  }

  private spend(bytes: number): void {
    this.indexedBytes += bytes;
    if (this.indexedBytes > MAX_INDEXED_BYTES)
      throw new BadValue(`The indexed fields have more than ${MAX_INDEXED_BYTES} bytes`);
  }

  private openHash(): Keyspace['values']['hashes'] {
    const { ks, entry } = this;
    ks.values.hashes.open(ks.structure(entry), ks.encodingOf(entry), this.nowMs);
    return ks.values.hashes;
  }

  /**
   * Looks up a hash field. Returns the shard's hash accessor with the value loaded in vBuf[vStart, vEnd), or null if
   * the field is missing.
   */
  private loadHashValue(name: string): Keyspace['values']['hashes'] | null {
    const hashes = this.openHash();
    const location = hashes.find(bytesOfText(name), 0, name.length);
    if (location === 0) return null;
    hashes.loadValue(location);
    // Raise the work limit for a long value. The value's location is the key, so each field is credited only once.
    const bytes = hashes.vEnd - hashes.vStart;
    if (bytes > FEATURE_THRESHOLDS.longIndexedValueBytes)
      this.budget.allowFor(2 ** 32 * (1 + this.ks.shard) + (location >>> 0), bytes);
    this.budget.spend(bytes + name.length + WORK_PER_LOOK_UP);
    return hashes;
  }

  private select(path: Path): JsonValue[] {
    const { budget } = this;
    const { heapBytes } = budget;
    const matches = allMatches(openDocument(this.ks, this.entry, budget), path.segments);
    // Release the matches' heap charge right away: the caller discards them before the next `select`, so they only had
    // to fit the limit.
    budget.releaseTo(heapBytes);
    return matches;
  }
}

function noVector({ name, vector }: Field): BadValue {
  return new BadValue(
    `The field ${name} is not a vector of ${vector!.dimensions} finite numbers of type ${vector!.numberType}`,
  );
}

/** Fills `out` from a JSON array, or from a list of numbers. */
function readJsonVector(field: Field, numbers: JsonValue | JsonValue[], out: Float64Array): void {
  const { numberType } = field.vector!;
  let count = 0;
  const add = (value: JsonValue): void => {
    const number = value.isNumber && count < out.length ? Number(scalarText(value)) : Number.NaN;
    out[count] = roundToType(numberType, number);
    if (!Number.isFinite(out[count++])) throw noVector(field);
  };
  if (Array.isArray(numbers)) numbers.forEach(add);
  else if (numbers.isArray) numbers.each(add);
  if (count !== out.length) throw noVector(field);
}

function scalarText(value: JsonValue): string {
  if (!value.isString) return textOfBytes(value.buf, value.start, value.end);
  const bytes = value.string();
  return textOfBytes(bytes, 0, bytes.length);
}

/** Returns the length of the text that a reply shows for a value, without copying the value. */
function loadedLength(value: JsonValue): number {
  if (value.isString) return value.length();
  const count = new ByteCount();
  value.write(count);
  return count.bytes;
}

/** Up to this length, building a string in a loop is faster than calling the native `Buffer.toString`. */
const SHORT_TEXT_BYTES = 8;

/** Returns buf[start, end) as latin1. For short texts it avoids the native call of `toString`. */
export function textOfBytes(buf: Buffer, start: number, end: number): string {
  if (end - start > SHORT_TEXT_BYTES) return buf.toString('latin1', start, end);
  let text = '';
  for (let at = start; at < end; at++) text += String.fromCharCode(buf[at]);
  return text;
}

const scratch = Buffer.allocUnsafeSlow(1024);

/**
 * Returns a buffer whose first `text.length` bytes are the latin1 encoding of `text`. It is valid only until the next
 * call.
 */
export function bytesOfText(text: string): Buffer {
  if (text.length > scratch.length) return Buffer.from(text, 'latin1');
  for (let i = 0; i < text.length; i++) scratch[i] = text.charCodeAt(i);
  return scratch;
}
