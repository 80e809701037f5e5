/**
 * CRC-64/Jones (reflected, initial value 0): the checksum at the end of RDB files and DUMP payloads. It is computed in
 * two 32-bit halves with the slicing-by-8 algorithm.
 *
 * A long input is first *folded* into its last WINDOW_BYTES, which needs no tables and is 2.5 times as fast. zlib-ng
 * calls this method Chorba. The polynomial divides
 *
 *   x^2015 + x^1965 + x^763 + x^729 + x^512 + x^298 + x^124 + 1
 *
 * and therefore its eighth power, whose terms are whole bytes apart. So the checksum stays the same if a byte is
 * cleared, and is XORed into the seven bytes that follow it at the distances of the lower terms from the highest.
 */
import { LastView } from '../../../../native-free-shm/bytes.ts';

const POLYNOMIAL = 0x95ac9329ac4bc9b5n;
const SLICES = 8;

const POLYNOMIAL_LOW = Number(BigInt.asIntN(32, POLYNOMIAL));
const POLYNOMIAL_HIGH = Number(BigInt.asIntN(32, POLYNOMIAL >> 32n));

const LOW = new Int32Array(SLICES * 256);
const HIGH = new Int32Array(SLICES * 256);

/**
 * The number of entries in POWER_LOW and POWER_HIGH. Entry k is the polynomial by which appending 2^k zero bytes
 * multiplies a checksum.
 */
const POWERS = 50;
const POWER_LOW = new Int32Array(POWERS);
const POWER_HIGH = new Int32Array(POWERS);
let hasTables = false;

const DEGREE = 2015;
/** DEGREE, rounded up to whole words. */
const WINDOW_BYTES = 2016;
const MIN_FOLDED_BYTES = 2 * WINDOW_BYTES;
const BLOCK_BYTES = 16 * 1024;
/** The last WINDOW_BYTES that were cleared, each as it was at that moment, and then space for the next block. */
const folded = new Uint8Array(WINDOW_BYTES + BLOCK_BYTES);
const foldedView = new DataView(folded.buffer);

/** Writes `bytes` of the input to folded[to], each XORed with the cleared bytes that fold into it. */
function foldBlock(input: DataView, start: number, bytes: number, to: number): void {
  const view = foldedView;
  for (let i = 0; i < bytes; i += 8) {
    // The offsets are WINDOW_BYTES - DEGREE plus the exponents of the lower terms.
    const word =
      input.getBigInt64(start + i, true) ^
      view.getBigInt64(i + 1, true) ^
      view.getBigInt64(i + 125, true) ^
      view.getBigInt64(i + 299, true) ^
      view.getBigInt64(i + 513, true) ^
      view.getBigInt64(i + 730, true) ^
      view.getBigInt64(i + 764, true) ^
      view.getBigInt64(i + 1966, true);
    view.setBigInt64(to + i, word, true);
  }
}

/** A running CRC-64 checksum. `update` adds bytes, and `low` and `high` are the halves of the result. */
export class Crc64 {
  low = 0;
  high = 0;
  private readonly views = new LastView();

  reset(): void {
    this.low = 0;
    this.high = 0;
  }

  update(bytes: Buffer, start: number, end: number): void {
    if (!hasTables) fillTables();
    const view = this.views.of(bytes);
    this.updateByTables(view, end - start < MIN_FOLDED_BYTES ? start : this.fold(view, start, end), end);
  }

  /** Adds all whole words of view[start, end), and returns their end. */
  private fold(view: DataView, start: number, end: number): number {
    const windowAt = end - ((end - start) & 7) - WINDOW_BYTES;
    // The checksum so far must be XORed into the first word. From this offset, it folds into no other word.
    folded.fill(0, 0, WINDOW_BYTES);
    foldedView.setInt32(WINDOW_BYTES - DEGREE, this.low, true);
    foldedView.setInt32(WINDOW_BYTES - DEGREE + 4, this.high, true);
    for (let at = start; at < windowAt; at += BLOCK_BYTES) {
      const bytes = Math.min(BLOCK_BYTES, windowAt - at);
      foldBlock(view, at, bytes, WINDOW_BYTES);
      folded.copyWithin(0, bytes, bytes + WINDOW_BYTES);
    }
    // The bytes of the last window are not cleared, so they fold into nothing.
    folded.fill(0, WINDOW_BYTES, 2 * WINDOW_BYTES);
    foldBlock(view, windowAt, WINDOW_BYTES, 2 * WINDOW_BYTES);
    this.reset();
    this.updateByTables(foldedView, 2 * WINDOW_BYTES, 3 * WINDOW_BYTES);
    return windowAt + WINDOW_BYTES;
  }

  private updateByTables(view: DataView, start: number, end: number): void {
    let low = this.low;
    let high = this.high;
    let i = start;
    for (; i + 8 <= end; i += 8) {
      const a = low ^ view.getInt32(i, true);
      const b = high ^ view.getInt32(i + 4, true);
      const a0 = 1792 + (a & 255);
      const a1 = 1536 + ((a >>> 8) & 255);
      const a2 = 1280 + ((a >>> 16) & 255);
      const a3 = 1024 + (a >>> 24);
      const b0 = 768 + (b & 255);
      const b1 = 512 + ((b >>> 8) & 255);
      const b2 = 256 + ((b >>> 16) & 255);
      const b3 = b >>> 24;
      low = LOW[a0] ^ LOW[a1] ^ LOW[a2] ^ LOW[a3] ^ LOW[b0] ^ LOW[b1] ^ LOW[b2] ^ LOW[b3];
      high = HIGH[a0] ^ HIGH[a1] ^ HIGH[a2] ^ HIGH[a3] ^ HIGH[b0] ^ HIGH[b1] ^ HIGH[b2] ^ HIGH[b3];
    }
    for (; i < end; i++) {
      const at = (low ^ view.getUint8(i)) & 255;
      low = ((low >>> 8) | (high << 24)) ^ LOW[at];
      high = (high >>> 8) ^ HIGH[at];
    }
    this.low = low;
    this.high = high;
  }

  /**
   * Appends `zeros` zero bytes, in logarithmic time. This allows the checksums of chunks to be combined: extend each
   * chunk's checksum with zeros in place of the later chunks, and XOR the results.
   */
  skip(zeros: number): void {
    if (!hasTables) fillTables();
    for (let k = 0; zeros > 0; k++, zeros = Math.floor(zeros / 2)) {
      if (zeros % 2 === 1) this.multiply(POWER_LOW[k], POWER_HIGH[k]);
    }
  }

  /**
   * Multiplies the checksum by a polynomial modulo the CRC polynomial. Bit order is reflected: the highest bit is the
   * coefficient of x^0.
   */
  multiply(low: number, high: number): void {
    let productLow = 0;
    let productHigh = 0;
    for (let bit = 63; bit >= 0; bit--) {
      const chosen = bit > 31 ? this.high & (1 << (bit - 32)) : this.low & (1 << bit);
      if (chosen !== 0) {
        productLow ^= low;
        productHigh ^= high;
      }
      const odd = -(low & 1);
      low = ((low >>> 1) | (high << 31)) ^ (odd & POLYNOMIAL_LOW);
      high = (high >>> 1) ^ (odd & POLYNOMIAL_HIGH);
    }
    this.low = productLow;
    this.high = productHigh;
  }

  /** Writes 8 bytes, little-endian. */
  writeTo(bytes: Buffer, at: number): void {
    bytes.writeInt32LE(this.low, at);
    bytes.writeInt32LE(this.high, at + 4);
  }

  /** Returns true if bytes[at, at + 8) holds this checksum. */
  equals(bytes: Buffer, at: number): boolean {
    return bytes.readInt32LE(at) === this.low && bytes.readInt32LE(at + 4) === this.high;
  }
}

/**
 * Builds the lookup tables. It is called lazily, because it takes a few milliseconds that a server without files need
 * not spend at startup.
 */
function fillTables(): void {
  hasTables = true;
  for (let byte = 0; byte < 256; byte++) {
    let crc = BigInt(byte);
    for (let bit = 0; bit < 8; bit++) crc = crc & 1n ? (crc >> 1n) ^ POLYNOMIAL : crc >> 1n;
    LOW[byte] = Number(BigInt.asIntN(32, crc));
    HIGH[byte] = Number(BigInt.asIntN(32, crc >> 32n));
  }
  for (let i = 256; i < SLICES * 256; i++) {
    const low = LOW[i - 256];
    const high = HIGH[i - 256];
    LOW[i] = ((low >>> 8) | (high << 24)) ^ LOW[low & 255];
    HIGH[i] = (high >>> 8) ^ HIGH[low & 255];
  }
  POWER_HIGH[0] = 1 << 23;
  const square = new Crc64();
  for (let k = 1; k < POWERS; k++) {
    square.low = POWER_LOW[k - 1];
    square.high = POWER_HIGH[k - 1];
    square.multiply(square.low, square.high);
    POWER_LOW[k] = square.low;
    POWER_HIGH[k] = square.high;
  }
}
