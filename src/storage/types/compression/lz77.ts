/**
 * An LZ77 codec with a preset dictionary, for values so short that a call of node:zlib would cost more than the work.
 * The format exists only in memory. It is a series of byte-aligned sequences, like that of LZ4:
 *
 *   | token | rest of the literal count | literals | address: 16 bits | rest of the match length |
 *
 *   high 4 bits of the token   literals             field for the match length - 4
 *   0 … 3                      none                 the low 6 bits
 *   4                          none                 the low 4 bits; one byte of distance replaces the address
 *   5 … 8                      1 … 4 bytes          the low 4 bits
 *   9 … 14                     2 … 7 *numerals*     the low 4 bits
 *
 * Numerals are the 16 characters `,-./0123456789:;`, and take four bits each, because most of what a dictionary lacks
 * of a record is numbers and dates. The low halves of their bytes hold the first half of them, and the high halves the
 * others.
 *
 * A rest follows only if the count or the field is at its maximum, and is a varint of up to three bytes. An address
 * below DICTIONARY_BYTES is a position in the dictionary; the others are distances into the output. The last sequence
 * may end after its literals. The format does not store the uncompressed length.
 *
 * Without a dictionary the three high bits of an address would always be set. They then hold three more high bits of
 * the field instead, so that fewer sequences need a rest.
 *
 * A token with the high bits 15 begins a *continuation*, which has no address:
 *
 *   | token, with the count - 1 in its low 4 bits | match length: 8 bits | 1 … 16 numerals |
 *
 * Its match continues the last one in the dictionary, after the number that follows there. Records of one kind have
 * their fields in the same order, so the encoder finds a third of their matches in this way, without a search.
 *
 * The functions of the inner loops are constants, because V8 checks a declared function's binding at each inlined call.
 */

/** The capacity of a dictionary. The remaining 16-bit addresses are the window. */
export const DICTIONARY_BYTES = 56 * 1024;
const WINDOW_BYTES = 65536 - DICTIONARY_BYTES;
/** The length of the longest input. */
export const MAX_LZ77_BYTES = 65535;
/** Copies proceed in words, so the decoder may overwrite this many bytes after its output. */
export const LZ77_SLACK_BYTES = 8;

const MIN_MATCH = 4;
/** The high 4 bits of a token: for a near match, the range for bytes, that for numerals, and for a continuation. */
const NEAR_CODE = 4;
const BYTES_CODE = 5;
const LAST_BYTES_CODE = 8;
const NUMERALS_CODE = 9;
const LAST_NUMERALS_CODE = 14;
const CONTINUATION_CODE = 15;
const MIN_NUMERALS = 2;
const NEAR_BYTES = 256;
/** The first numeral, and the mask of a numeral's four bits, in each byte of a word. */
const FIRST_NUMERALS = 0x2c2c2c2c;
const LOW_HALVES = 0x0f0f0f0f;
/** A number consists of the numerals after the first one, which is the comma. */
const FIRST_NUMBER_BYTES = 0x2d2d2d2d;
const MAX_NUMBER_BYTES = 16;
/** The match lengths of a continuation. A shorter match is often a coincidence, and a search finds a better one. */
const MIN_CONTINUED = 8;
const MAX_CONTINUED = 255;
/** The bits of the match length in a token with a code from NEAR_CODE on, and in the others. */
const MATCH_BITS = 4;
const BARE_MATCH_BITS = 6;
/** Without a dictionary, the bits of an address that hold the distance, and those that extend the match length. */
const DISTANCE_BITS = 13;
const ADDRESS_MATCH_BITS = 16 - DISTANCE_BITS;

const INDEX_BITS = 15;
const RECENT_BITS = 12;
/** The codec reads up to this many bytes after a value or a dictionary. They are zeros. */
const PADDING_BYTES = 16;
const LONG_AT = DICTIONARY_BYTES + PADDING_BYTES;
const SHORT_AT = LONG_AT + (2 << INDEX_BITS);
/** The size of a dictionary with its index. */
export const INDEXED_DICTIONARY_BYTES = SHORT_AT + (2 << INDEX_BITS);
/**
 * The offset in an encoder's `inputView` of the table with the positions of the value's own 4-byte strings. One view
 * for both leaves more registers to the search.
 */
const RECENT_AT = MAX_LZ77_BYTES + 1 + PADDING_BYTES;

/** Returns a multiplicative hash of four bytes. Use its high bits. */
const wordHash = (word: number): number => Math.imul(word, 0x9e3779b1 | 0);

/** Returns the offset in a dictionary of the index entry for the 6 bytes at `at`, which begin with `word`. */
const shortEntry = (view: DataView, at: number, word: number): number => {
  const hash = wordHash(word) ^ Math.imul(view.getInt32(at + 2, true), 0x85ebca6b | 0);
  return SHORT_AT + 2 * (hash >>> (32 - INDEX_BITS));
};

/** Works like `shortEntry` for 16 bytes. */
const longEntry = (view: DataView, at: number, word: number): number => {
  const hash =
    wordHash(word) ^
    Math.imul(view.getInt32(at + 4, true), 0x85ebca6b | 0) ^
    Math.imul(view.getInt32(at + 8, true), 0xc2b2ae35 | 0) ^
    Math.imul(view.getInt32(at + 12, true), 0x27d4eb2f | 0);
  return LONG_AT + 2 * (hash >>> (32 - INDEX_BITS));
};

/**
 * The bytes of a dictionary, and an index of two hash tables, as in the "double fast" strategy of Zstandard. It must
 * not change while a value that was compressed with it exists.
 *
 * The tables have the positions of its strings of 6 and of 16 bytes. Shorter strings would suit records worse: `85,"`
 * or `null,"ad` also occurs in other fields, where the match ends early and splits the name of the next field.
 */
export class Lz77Dictionary {
  /** The bytes, and then the index. */
  readonly view: DataView;
  private readonly bytes: Uint8Array;

  /** Uses INDEXED_DICTIONARY_BYTES of `memory` from offset `at`, which are zeros for an empty dictionary. */
  constructor(memory: ArrayBufferLike, at: number) {
    this.view = new DataView(memory, at, INDEXED_DICTIONARY_BYTES);
    this.bytes = new Uint8Array(memory, at, DICTIONARY_BYTES);
  }

  /** Writes `sample` at position `at`, and indexes it. */
  write(at: number, sample: Uint8Array): void {
    const { view } = this;
    this.bytes.set(sample, at);
    for (let i = at, last = at + sample.length - MIN_MATCH; i <= last; i++) {
      const word = view.getInt32(i, true);
      view.setUint16(shortEntry(view, i, word), i, true);
      view.setUint16(longEntry(view, i, word), i, true);
    }
  }
}

/** Returns the number of zero bits below the lowest one bit, or 32. */
const trailingZeros = (word: number): number => 32 - Math.clz32(~word & (word - 1));

/** Returns the number of zero bytes at the start of two little-endian words, from 0 to 8. */
const leadingZeroBytes = (first: number, second: number): number => {
  const bits = trailingZeros(first);
  // The second word counts only if `bits` is 32. A branch would be mispredicted half of the time.
  return (bits + trailingZeros(second) * (bits >> 5)) >> 3;
};

/** Returns the number of equal bytes, at most `max`. Reads up to 15 bytes more. */
const commonBytes = (a: DataView, aAt: number, b: DataView, bAt: number, max: number): number => {
  let n = 0;
  while (n < max && a.getBigInt64(aAt + n, true) === b.getBigInt64(bAt + n, true)) n += 8;
  const first = a.getInt32(aAt + n, true) ^ b.getInt32(bAt + n, true);
  const second = a.getInt32(aAt + n + 4, true) ^ b.getInt32(bAt + n + 4, true);
  return Math.min(n + leadingZeroBytes(first, second), max);
};

/** Returns a word whose first byte other than zero is at the first byte of `word` that is not part of a number. */
const nonNumberBytes = (word: number): number => ((word - FIRST_NUMERALS) | (word - FIRST_NUMBER_BYTES)) & ~LOW_HALVES;

/** Returns the length of the number at `at`, from 0 to MAX_NUMBER_BYTES. Reads up to that many bytes. */
const numberBytes = (view: DataView, at: number): number => {
  for (let n = 0; n < MAX_NUMBER_BYTES; n += 8) {
    const first = nonNumberBytes(view.getInt32(at + n, true));
    const second = nonNumberBytes(view.getInt32(at + n + 4, true));
    if ((first | second) !== 0) return n + leadingZeroBytes(first, second);
  }
  return MAX_NUMBER_BYTES;
};

/** Returns true if the `count` bytes at `at` are numerals. Reads up to 3 bytes more. */
const areNumerals = (view: DataView, at: number, count: number): boolean => {
  for (let i = 0; i < count; i += 4) {
    // Only a byte that is no numeral borrows from the next one.
    const others = (view.getInt32(at + i, true) - FIRST_NUMERALS) & ~LOW_HALVES;
    if (others !== 0) return i + (trailingZeros(others) >> 3) >= count;
  }
  return true;
};

/** Packs the numerals at `at` into `half` bytes. Reads and writes up to 4 bytes more. */
const writeNumerals = (input: DataView, at: number, half: number, output: DataView, out: number): void => {
  for (let i = 0; i < half; i += 4) {
    const low = (input.getInt32(at + i, true) - FIRST_NUMERALS) & LOW_HALVES;
    const high = (input.getInt32(at + half + i, true) - FIRST_NUMERALS) & LOW_HALVES;
    output.setInt32(out + i, low | (high << 4), true);
  }
};

/** Copies `count` bytes in words, so it reads and writes up to 7 bytes more. */
const copyWords = (source: DataView, at: number, count: number, output: DataView, out: number): void => {
  for (let i = 0; i < count; i += 8) output.setBigInt64(out + i, source.getBigInt64(at + i, true), true);
};

/** Returns the maximum of the field for the match length, of which the token has `matchBits`. */
const maxFieldOf = (matchBits: number, isExtended: boolean): number =>
  (1 << (isExtended ? matchBits + ADDRESS_MATCH_BITS : matchBits)) - 1;

const writeVarint = (out: DataView, at: number, value: number): number => {
  for (; value >= 128; value >>= 7) out.setUint8(at++, value | 128);
  out.setUint8(at, value);
  return at + 1;
};

/**
 * Compresses one value at a time: `load` it, then `encode` it with any number of dictionaries. The output depends only
 * on the value and the dictionary, never on earlier values.
 */
export class Lz77Encoder {
  /** The loaded value is input[0, length), followed by PADDING_BYTES zeros. */
  readonly input = Buffer.alloc(RECENT_AT + (4 << RECENT_BITS));
  readonly inputView = new DataView(this.input.buffer, this.input.byteOffset, this.input.length);
  length = 0;
  readonly output = Buffer.alloc(MAX_LZ77_BYTES + 64);
  readonly outputView = new DataView(this.output.buffer, this.output.byteOffset, this.output.length);
  /** Is added to the positions in the table at RECENT_AT. Lower entries are those of earlier values. */
  private base = 1;
  /** Is searched if there is no dictionary, which is faster than a test for that at each position. */
  private readonly empty = new Lz77Dictionary(new ArrayBuffer(INDEXED_DICTIONARY_BYTES), 0);

  /** Copies buf[start, end), at most MAX_LZ77_BYTES, to `input`. */
  load(buf: Buffer, start: number, end: number): void {
    this.length = buf.copy(this.input, 0, start, end);
    for (let i = 0; i < PADDING_BYTES; i += 8) this.inputView.setBigInt64(this.length + i, 0n);
  }

  /**
   * Compresses the loaded value into `output` from offset `out`. Returns the end of the result, or -1 if that would be
   * beyond `limit`, which is at most MAX_LZ77_BYTES.
   */
  encode(dictionary: Lz77Dictionary | null, out: number, limit: number): number {
    const { inputView: input, outputView: output, length } = this;
    const base = this.nextBase();
    const isPlain = dictionary === null;
    // The steps grow in bytes that do not compress. Without a dictionary a match can begin only at a position that was
    // hashed, so they grow more slowly.
    const skipShift = isPlain ? 6 : 3;
    const { view } = dictionary ?? this.empty;
    const last = length - MIN_MATCH;
    let literalsAt = 0;
    for (let at = 0; ;) {
      // Find the next position whose word is also in the dictionary at `address`, or in the value at `earlier`. This is
      // a loop of its own, because V8 moves its checks of the buffers only out of an innermost loop.
      let word = 0;
      let address = 0;
      let earlier = 0;
      for (; at <= last; at += 1 + ((at - literalsAt) >> skipShift)) {
        word = input.getInt32(at, true);
        const entry = RECENT_AT + 4 * (wordHash(word) >>> (32 - RECENT_BITS));
        earlier = input.getInt32(entry, true) - base;
        input.setInt32(entry, base + at, true);
        address = view.getUint16(shortEntry(input, at, word), true);
        if (view.getInt32(address, true) === word) break;
        if (earlier >= 0 && input.getInt32(earlier, true) === word) break;
      }
      if (at > last) break;

      let best = 0;
      if (!isPlain && view.getInt32(address, true) === word) {
        const long = view.getUint16(longEntry(input, at, word), true);
        if (view.getInt32(long + 12, true) === input.getInt32(at + 12, true) && view.getInt32(long, true) === word)
          address = long;
        best = commonBytes(view, address, input, at, Math.min(length - at, DICTIONARY_BYTES - address));
      }
      // A longer match must also have the byte at which the first one ends.
      if (
        earlier >= 0 &&
        at - earlier <= WINDOW_BYTES &&
        input.getUint8(earlier + best) === input.getUint8(at + best)
      ) {
        const bytes = commonBytes(input, earlier, input, at, length - at);
        if (bytes > best) {
          best = bytes;
          address = DICTIONARY_BYTES + at - earlier - 1;
        }
      }
      if (best < MIN_MATCH) {
        at++;
        continue;
      }
      const end = at + best;
      if (address < DICTIONARY_BYTES) {
        for (; at > literalsAt && address > 0 && view.getUint8(address - 1) === input.getUint8(at - 1); at--) address--;
      } else {
        const distance = at - earlier;
        while (at > literalsAt && at > distance && input.getUint8(at - distance - 1) === input.getUint8(at - 1)) at--;
      }
      if (out + at - literalsAt > limit) return -1;
      out = this.writeSequence(out, literalsAt, at - literalsAt, address, end - at, isPlain);
      let matchEnd = address + end - at;
      at = end;
      // Write continuations for as long as the value differs from the dictionary only in numbers.
      while (address < DICTIONARY_BYTES && (nonNumberBytes(input.getUint8(at)) & 0xff) === 0) {
        const count = numberBytes(input, at);
        address = matchEnd + numberBytes(view, matchEnd);
        const max = Math.min(length - at - count, DICTIONARY_BYTES - address, MAX_CONTINUED);
        const match = commonBytes(view, address, input, at + count, max);
        if (match < MIN_CONTINUED) break;
        if (out > limit) return -1;
        const stored = (count + 1) >> 1;
        output.setUint8(out, (CONTINUATION_CODE << MATCH_BITS) | (count - 1));
        output.setUint8(out + 1, match);
        writeNumerals(input, at, stored, output, out + 2);
        out += 2 + stored;
        at += count + match;
        matchEnd = address + match;
      }
      literalsAt = at;
    }
    if (out + length - literalsAt > limit) return -1;
    if (literalsAt < length) out = this.writeSequence(out, literalsAt, length - literalsAt, 0, 0, isPlain);
    return out > limit ? -1 : out;
  }

  /** Invalidates the entries at RECENT_AT, and returns the base for the new ones. */
  private nextBase(): number {
    if (this.base > 2 ** 30 - 2 * MAX_LZ77_BYTES) {
      this.input.fill(0, RECENT_AT);
      this.base = 1;
    }
    this.base += this.length;
    return this.base - this.length;
  }

  /**
   * Writes a sequence, and returns its end. `match` is 0 in the last sequence. `isPlain` means no dictionary.
   *
   * V8 would inline a shorter method into `encode` in place of `commonBytes`, which takes a seventh more time.
   */
  private writeSequence(
    out: number,
    literalsAt: number,
    literals: number,
    address: number,
    match: number,
    isPlain: boolean,
  ): number {
    const { inputView: input, outputView: output } = this;
    const extra = Math.max(match - MIN_MATCH, 0);
    if (literals === 0 && (address - DICTIONARY_BYTES) >>> 0 < NEAR_BYTES) {
      const max = maxFieldOf(MATCH_BITS, false);
      output.setUint8(out, (NEAR_CODE << MATCH_BITS) | Math.min(extra, max));
      output.setUint8(out + 1, address - DICTIONARY_BYTES);
      return extra >= max ? writeVarint(output, out + 2, extra - max) : out + 2;
    }
    const matchBits = literals === 0 ? BARE_MATCH_BITS : MATCH_BITS;
    const maxField = maxFieldOf(matchBits, isPlain);
    const field = Math.min(extra, maxField);
    const token = field & ((1 << matchBits) - 1);
    if (literals === 0) output.setUint8(out++, token);
    else {
      const isNumeric = literals >= MIN_NUMERALS && areNumerals(input, literalsAt, literals);
      const code = isNumeric ? NUMERALS_CODE + literals - MIN_NUMERALS : BYTES_CODE + literals - 1;
      const lastCode = isNumeric ? LAST_NUMERALS_CODE : LAST_BYTES_CODE;
      output.setUint8(out++, (Math.min(code, lastCode) << MATCH_BITS) | token);
      if (code >= lastCode) out = writeVarint(output, out, code - lastCode);
      const stored = isNumeric ? (literals + 1) >> 1 : literals;
      if (isNumeric) writeNumerals(input, literalsAt, stored, output, out);
      else copyWords(input, literalsAt, stored, output, out);
      out += stored;
    }
    if (match === 0) return out;
    if (isPlain) address = (address - DICTIONARY_BYTES) | ((field >> matchBits) << DISTANCE_BITS);
    output.setUint16(out, address, true);
    return extra >= maxField ? writeVarint(output, out + 2, extra - maxField) : out + 2;
  }
}

/** Returns the varint at `at` times four plus its length in bytes, or -1 if it is too long or crosses `end`. */
const readVarint = (source: DataView, at: number, end: number): number => {
  let value = 0;
  for (let i = 0; i < 3 && at + i < end; i++) {
    const byte = source.getUint8(at + i);
    value |= (byte & 127) << (7 * i);
    if (byte < 128) return (value << 2) | (i + 1);
  }
  return -1;
};

/** Expands the `half` bytes of numerals at `at`, reading only below `end`. Writes up to 3 bytes after twice as many. */
const readNumerals = (source: DataView, at: number, end: number, half: number, output: DataView, out: number): void => {
  if (half <= 4 && at + 4 <= end) {
    const word = source.getInt32(at, true);
    output.setInt32(out, (word & LOW_HALVES) + FIRST_NUMERALS, true);
    output.setInt32(out + half, ((word >> 4) & LOW_HALVES) + FIRST_NUMERALS, true);
    return;
  }
  for (let i = 0; i < half; i++) {
    const byte = source.getUint8(at + i);
    output.setUint8(out + i, (byte & 15) + FIRST_NUMERALS);
    output.setUint8(out + half + i, (byte >> 4) + FIRST_NUMERALS);
  }
};

/**
 * Decompresses source[at, end) into output[start, start + length). Returns false unless the input is well-formed and
 * has exactly that length. Whatever the input, it reads only that range of `source`, and writes at most
 * LZ77_SLACK_BYTES beyond that range of `output`.
 */
export function lz77Decode(
  source: DataView,
  at: number,
  end: number,
  dictionary: Lz77Dictionary | null,
  output: DataView,
  start: number,
  length: number,
): boolean {
  const outEnd = start + length;
  let out = start;
  /** The end of the last match in the dictionary. */
  let matchEnd = 0;
  while (at < end) {
    const token = source.getUint8(at++);
    const code = token >> MATCH_BITS;
    if (code === CONTINUATION_CODE) {
      const count = token - (CONTINUATION_CODE << MATCH_BITS) + 1;
      const stored = (count + 1) >> 1;
      if (dictionary === null || at + 1 + stored > end) return false;
      const bytes = source.getUint8(at++);
      const address = matchEnd + numberBytes(dictionary.view, matchEnd);
      matchEnd = address + bytes;
      if (matchEnd > DICTIONARY_BYTES || out + count + bytes > outEnd) return false;
      readNumerals(source, at, end, stored, output, out);
      copyWords(dictionary.view, address, bytes, output, out + count);
      at += stored;
      out += count + bytes;
      continue;
    }
    if (code >= BYTES_CODE) {
      const isNumeric = code >= NUMERALS_CODE;
      let count = isNumeric ? code - NUMERALS_CODE + MIN_NUMERALS : code - BYTES_CODE + 1;
      if (code === LAST_BYTES_CODE || code === LAST_NUMERALS_CODE) {
        const rest = readVarint(source, at, end);
        if (rest < 0) return false;
        count += rest >> 2;
        at += rest & 3;
      }
      const stored = isNumeric ? (count + 1) >> 1 : count;
      if (at + stored > end || out + count > outEnd) return false;
      if (isNumeric) readNumerals(source, at, end, stored, output, out);
      else if (at + count + 8 <= end) copyWords(source, at, count, output, out);
      else for (let i = 0; i < count; i++) output.setUint8(out + i, source.getUint8(at + i));
      at += stored;
      out += count;
    }

    const isNear = code === NEAR_CODE;
    if (at + (isNear ? 1 : 2) > end) break;
    let address = isNear ? DICTIONARY_BYTES + source.getUint8(at) : source.getUint16(at, true);
    at += isNear ? 1 : 2;
    const matchBits = code < NEAR_CODE ? BARE_MATCH_BITS : MATCH_BITS;
    const isExtended = dictionary === null && !isNear;
    let bytes = (token & ((1 << matchBits) - 1)) + MIN_MATCH;
    if (isExtended) {
      bytes += (address >> DISTANCE_BITS) << matchBits;
      address |= DICTIONARY_BYTES;
    }
    if (bytes === maxFieldOf(matchBits, isExtended) + MIN_MATCH) {
      const rest = readVarint(source, at, end);
      if (rest < 0) return false;
      bytes += rest >> 2;
      at += rest & 3;
    }
    if (out + bytes > outEnd) return false;
    if (address < DICTIONARY_BYTES) {
      if (address + bytes > DICTIONARY_BYTES) return false;
      copyWords(dictionary!.view, address, bytes, output, out);
      matchEnd = address + bytes;
    } else {
      const from = out - (address - DICTIONARY_BYTES + 1);
      if (from < start) return false;
      if (out - from >= 8) copyWords(output, from, bytes, output, out);
      else for (let i = 0; i < bytes; i++) output.setUint8(out + i, output.getUint8(from + i));
    }
    out += bytes;
  }
  return at === end && out === outEnd;
}
