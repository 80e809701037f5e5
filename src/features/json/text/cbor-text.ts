/**
 * Converts CBOR (RFC 8949) to JSON text. Redis 8.8 saves documents as CBOR, using RFC 8746 typed arrays for numeric
 * arrays. The cborg tokenizer reads one token at a time, so no object tree is built on the heap.
 */

import type { Token, Tokenizer } from 'cborg';
import { isError } from '../../../env/thrown.ts';
import { CLOSE_BRACE, CLOSE_BRACKET, COLON, COMMA, OPEN_BRACE, OPEN_BRACKET, QUOTE } from '../../../resp/ascii.ts';
import { decodeBfloat16, decodeFloat16 } from '../../vectors/half-floats.ts';
import { JsonError } from '../json-error.ts';
import { bytesOf, encodeString, MAX_DEPTH, type Text, textOf } from './compact-text.ts';
import { formatNumber } from './exact-numbers.ts';
import { FLOAT_TYPES, type FloatType, floatText, WORK_PER_FLOAT } from './float-types.ts';
import { loadCbor } from './load-cbor.ts';
import { ConvertedText } from './text-buffer.ts';

const OPTIONS = {
  allowBigInt: true,
  allowIndefinite: false,
  allowUndefined: false,
  allowNaN: false,
  allowInfinity: false,
  rejectInvalidUtf8: true,
};
/** The initial bytes of a CBOR text string with a 32-bit length and with a 64-bit length. */
const LONG_STRING = 0x7a;
const HUGE_STRING = 0x7b;
const LONG_STRING_HEAD_BYTES = 5;
const STRING_CHUNK_BYTES = 16 * 1024;
const WORK_PER_TOKEN = 24;
const WORK_PER_STRING_BYTE = 4;

interface ElementType {
  readonly bytes: number;
  read(buf: Buffer, at: number): number | bigint;
  /** The floating-point type of the elements. Undefined for integer arrays. */
  readonly float?: FloatType;
}

/** The typed arrays by their tags. All are little-endian. The RFC has no tag for BF16, so Redis has its own. */
const TYPED_ARRAYS = new Map<number, ElementType>([
  [64, { bytes: 1, read: (buf, at) => buf[at] }],
  [69, { bytes: 2, read: (buf, at) => buf.readUInt16LE(at) }],
  [70, { bytes: 4, read: (buf, at) => buf.readUInt32LE(at) }],
  [71, { bytes: 8, read: (buf, at) => buf.readBigUInt64LE(at) }],
  [72, { bytes: 1, read: (buf, at) => buf.readInt8(at) }],
  [77, { bytes: 2, read: (buf, at) => buf.readInt16LE(at) }],
  [78, { bytes: 4, read: (buf, at) => buf.readInt32LE(at) }],
  [79, { bytes: 8, read: (buf, at) => buf.readBigInt64LE(at) }],
  [84, { bytes: 2, read: (buf, at) => decodeFloat16(buf.readUInt16LE(at)), float: FLOAT_TYPES.fp16 }],
  [85, { bytes: 4, read: (buf, at) => buf.readFloatLE(at), float: FLOAT_TYPES.fp32 }],
  [86, { bytes: 8, read: (buf, at) => buf.readDoubleLE(at), float: FLOAT_TYPES.fp64 }],
  [0x10000, { bytes: 2, read: (buf, at) => decodeBfloat16(buf.readUInt16LE(at)), float: FLOAT_TYPES.bf16 }],
]);

/** Thrown for an unknown CBOR tag, which a newer server version may have written. */
export class UnknownTagError extends JsonError {}

/** An array or map that is still being read. A map counts two items (name and value) per member. */
interface OpenValue {
  readonly isMap: boolean;
  readonly items: number;
  read: number;
}

let library: ReturnType<typeof loadCbor> | null = null;

/**
 * Converts one CBOR value to JSON text, which the caller must still validate. Yields the work done after each step.
 * Throws JsonError for invalid CBOR. `allow` is called with the result's length before the buffer grows, and may throw.
 */
export function textOfCbor(cbor: Text, allow: (bytes: number) => void): Generator<number, Text> {
  return new CborReader(bytesOf(cbor), new ConvertedText(cbor.end - cbor.start, allow)).document();
}

class CborReader {
  private bytes: Buffer;
  private tokens: Tokenizer;
  private readonly out: ConvertedText;
  private readonly open: OpenValue[] = [];

  constructor(bytes: Buffer, out: ConvertedText) {
    library ??= loadCbor();
    this.bytes = bytes;
    this.tokens = new library.Tokenizer(bytes, OPTIONS);
    this.out = out;
  }

  *document(): Generator<number, Text> {
    const { out, open } = this;
    do {
      const isName = this.beginItem();
      const start = out.end;
      if (this.bytes[this.tokens.pos()] === LONG_STRING) yield* this.longString();
      else {
        const token = this.next();
        if (token.type.name === 'tag') yield* this.typedArray(token.value);
        else this.write(token);
      }
      if (isName && out.buf[start] !== QUOTE) throw new JsonError('a CBOR map key is not a string');
      while (open.length > 0 && open.at(-1)!.read === open.at(-1)!.items)
        out.byte(open.pop()!.isMap ? CLOSE_BRACE : CLOSE_BRACKET);
      if (out.endsStep(WORK_PER_TOKEN)) yield out.takeWork();
    } while (open.length > 0);
    if (!this.tokens.done()) throw new JsonError('trailing data after the CBOR value');
    return out;
  }

  /** Writes the separator (comma or colon) that precedes the next item. Returns true if that item is a member name. */
  private beginItem(): boolean {
    const around = this.open.at(-1);
    if (around === undefined) return false;
    const isValueOfMember = around.isMap && around.read % 2 === 1;
    if (around.read++ > 0) this.out.byte(isValueOfMember ? COLON : COMMA);
    return around.isMap && !isValueOfMember;
  }

  private next(): Token {
    const first = this.bytes[this.tokens.pos()];
    if (first === LONG_STRING || first === HUGE_STRING)
      throw new JsonError('unexpected CBOR string with a 32-bit or 64-bit length');
    try {
      return this.tokens.next();
    } catch (error) {
      // cborg has no error class, so its errors are recognized by their message.
      throw isError(error) && error.message.startsWith('CBOR decode error') ? new JsonError(error.message) : error;
    }
  }

  private write({ type, value }: Token): void {
    const { out, open } = this;
    if (type.name === 'array' || type.name === 'map') {
      if (open.length === MAX_DEPTH) throw new JsonError('recursion limit exceeded');
      const isMap = type.name === 'map';
      open.push({ isMap, items: isMap ? 2 * value : value, read: 0 });
      out.byte(isMap ? OPEN_BRACE : OPEN_BRACKET);
    } else if (type.name === 'string') {
      out.add(textOf(encodeString(value)));
      out.endsStep(WORK_PER_TOKEN + value.length * WORK_PER_STRING_BYTE);
    } else if (type.name === 'float') {
      out.ascii(formatNumber(value));
      out.endsStep(WORK_PER_FLOAT);
    } else if (type.name === 'bytes') throw new JsonError('a CBOR byte string has no typed array tag');
    else out.ascii(String(value));
  }

  /**
   * Converts a string with a 32-bit length in chunks. cborg would decode it into one JavaScript string, which could
   * exhaust the heap (rule "reserve before the heap grows").
   */
  private *longString(): Generator<number, void> {
    const { bytes, out } = this;
    const start = this.tokens.pos() + LONG_STRING_HEAD_BYTES;
    const end = start > bytes.length ? start : start + bytes.readUInt32BE(start - 4);
    if (end > bytes.length) throw new JsonError('a CBOR string is truncated');
    out.byte(QUOTE);
    for (let at = start; at < end; at += STRING_CHUNK_BYTES) {
      // Decoding as latin1 passes UTF-8 bytes through unchanged, even if a chunk ends inside a character.
      const chunk = bytes.toString('latin1', at, Math.min(at + STRING_CHUNK_BYTES, end));
      const escaped = Buffer.from(JSON.stringify(chunk), 'latin1');
      out.raw(escaped, 1, escaped.length - 1);
      if (out.endsStep(escaped.length * WORK_PER_STRING_BYTE)) yield out.takeWork();
    }
    out.byte(QUOTE);
    this.bytes = bytes.subarray(end);
    this.tokens = new library!.Tokenizer(this.bytes, OPTIONS);
  }

  private *typedArray(tag: number): Generator<number, void> {
    const { out } = this;
    const element = TYPED_ARRAYS.get(tag);
    if (element === undefined) throw new UnknownTagError(`a JSON document has the unknown CBOR tag ${tag}`);
    const { type, value } = this.next();
    if (type.name !== 'bytes' || value.length % element.bytes !== 0)
      throw new JsonError('a CBOR typed array is malformed');
    const numbers = Buffer.from(value.buffer, value.byteOffset, value.length);
    const { float } = element;
    out.byte(OPEN_BRACKET);
    for (let at = 0; at < numbers.length; at += element.bytes) {
      const number = element.read(numbers, at);
      if (!Number.isFinite(Number(number))) throw new JsonError('a number is not finite');
      if (at > 0) out.byte(COMMA);
      out.ascii(float === undefined ? String(number) : floatText(float, Number(number)));
      if (out.endsStep(float === undefined ? WORK_PER_TOKEN : WORK_PER_FLOAT)) yield out.takeWork();
    }
    out.byte(CLOSE_BRACKET);
  }
}
