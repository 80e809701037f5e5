/**
 * Computes inner products of quantized rows with a quantized query, using WebAssembly SIMD. WebAssembly cannot address
 * an arena, so each thread has one small WebAssembly memory and copies rows into it.
 *
 *   memory   | two queries of int16 | products f64 | rows of a scan | slots for single rows (row-distances.ts) |
 */
import { MAX_DIMENSIONS } from './distances.ts';
import { MAX_M } from './graph-layout.ts';
import { KIND, KIND_MASK, MAX_ROW_CODE, ROW, rowBytesFor, rowsPerBlockFor } from './row-layout.ts';

/** The assembled kernel.wat. After that file changes, a test fails and prints the new value. */
export const KERNEL_BASE64 =
  'AGFzbQEAAAABEAJgBX9/f39/AGADf39/AX8CEgEGa2VybmVsBm1lbW9yeQIAAQMEAwABAAcWAgdwcm9kdWN0AAEIbXVsdGlwbHkAAgqVBQPO' +
  'AgIDewF/IAAgA2ohCANAIAL9AAQAIQcgBSAA/QEDGCAH/boB/a4BIQUgBiAB/QEDGCAH/boB/a4BIQYgAv0ABBAhByAFIAD9AQMgIAf9ugH9' +
  'rgEhBSAGIAH9AQMgIAf9ugH9rgEhBiAC/QAEICEHIAUgAP0BAyggB/26Af2uASEFIAYgAf0BAyggB/26Af2uASEGIAL9AAQwIQcgBSAA/QED' +
  'MCAH/boB/a4BIQUgBiAB/QEDMCAH/boB/a4BIQYgAkHAAGohAiABQSBqIQEgAEEgaiIAIAhJDQALIAQgBSAG/Q0AAQIDEBESEwABAgMQERIT' +
  '/f4BIAUgBv0NBAUGBxQVFhcEBQYHFBUWF/3+Af3wASAFIAb9DQgJCgsYGRobCAkKCxgZGhv9/gEgBSAG/Q0MDQ4PHB0eHwwNDg8cHR4f/f4B' +
  '/fAB/fAB/QsEAAvPAQIBewF/IAAgAkFgcWohBCAAIARJBEADQCADIAD9AQMYIAH9AQMY/boBIAD9AQMgIAH9AQMg/boB/a4BIAD9AQMoIAH9' +
  'AQMo/boBIAD9AQMwIAH9AQMw/boB/a4B/a4B/a4BIQMgAUEgaiEBIABBIGoiACAESQ0ACwsgACACQR9xaiEEIAAgBEkEQANAIAMgAP0BAxgg' +
  'Af0BAxj9ugH9rgEhAyABQQhqIQEgAEEIaiIAIARJDQALCyAD/RsAIAP9GwFqIAP9GwIgA/0bA2pqC3IBAn8DQCAAKAIAQQNxIQVBASEGIAFB' +
  'AUsEQCAFIAAgAmooAgBBA3FGBEBBAiEGCwsgBQRAIAAgACAGQQFrIAJsaiAFQQFrIANBAXRsIAMgBBAACyAAIAYgAmxqIQAgBCAGQQN0aiEE' +
  'IAEgBmsiAQ0ACws=';

/**
 * The kernel processes this many codes per iteration. It reads past the end of a row, where the query is padded with
 * zeros.
 */
const STRIDE = 32;
const MAX_ROWS = rowsPerBlockFor(1);
const PRODUCTS_AT = 2 * MAX_DIMENSIONS * 2;
const ROWS_AT = PRODUCTS_AT + Math.ceil((MAX_ROWS + 1) / 8) * 64;
const PAGE_BYTES = 65536;
export const SLOTS_AT = Math.ceil((ROWS_AT + rowBytesFor(MAX_DIMENSIONS) + STRIDE) / PAGE_BYTES) * PAGE_BYTES;
const SLOTS_BYTES = 2 * 2 ** 20;
/**
 * Slot numbers. `origin` contains the vector whose neighbors are searched. The slots from `kept` upward contain the
 * rows of one neighbor list.
 */
export const SLOT = { centre: 0, origin: 1, other: 2, kept: 3 } as const;
const PAGES = (SLOTS_AT + SLOTS_BYTES) / PAGE_BYTES;

type Multiply = (row: number, rows: number, rowBytes: number, count: number, out: number) => void;
type Product = (a: number, b: number, count: number) => number;

/** The subset of the WebAssembly API that the kernel uses. With `--jitless`, Node.js provides no WebAssembly. */
export interface WebAssemblyApi {
  Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer };
  Module: new (bytes: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { exports: { multiply: Multiply; product: Product } };
}

/** Returns the number of codes in a query: `dimensions`, padded with zeros to a multiple of STRIDE. */
export function queryCodesFor(dimensions: number): number {
  return Math.ceil(dimensions / STRIDE) * STRIDE;
}

/** Returns the greatest magnitude of a query code for which no int32 accumulator of the kernel overflows. */
export function maxQueryCodeFor(dimensions: number): number {
  return Math.min(0x7fff, Math.floor(0x7fffffff / ((MAX_ROW_CODE + 1) * (queryCodesFor(dimensions) / 4))));
}

/** Returns the greatest M for which the rows of a neighbor list fit into the slots. It is 14 for MAX_DIMENSIONS. */
export function maxMFor(dimensions: number): number {
  return Math.min(MAX_M, (Math.floor(SLOTS_BYTES / rowBytesFor(dimensions)) - SLOT.kept) >> 1);
}

/**
 * One instance of the kernel with its memory. Falls back to JavaScript if WebAssembly is unavailable. Each `multiply`
 * overwrites `products` and `rows`.
 */
export class Kernel {
  /** The reason why the slower JavaScript fallback is used, or null if WebAssembly is used. */
  readonly fallbackReason: string | null = null;
  /** The results of `multiply`, one per row. The results for empty rows are undefined. */
  readonly products: Float64Array;
  /** The rows that the last `multiply` copied. The copy is in the CPU cache, unlike the rows in the arena. */
  readonly rows: { i32: Int32Array; f32: Float32Array; f64: Float64Array };
  /** Five views of the kernel's whole memory. */
  readonly bytes: Buffer;
  readonly i64: BigInt64Array;
  readonly i32: Int32Array;
  readonly f32: Float32Array;
  readonly f64: Float64Array;
  /**
   * Returns the inner product of the first `count` codes of the rows at two byte addresses in the kernel's memory.
   * `count` must be a multiple of 8.
   */
  readonly product: Product;
  private readonly queries: Int16Array;
  private readonly run: Multiply;
  private count = 0;

  constructor(api: WebAssemblyApi | undefined) {
    let buffer: ArrayBuffer;
    try {
      if (api === undefined) throw new Error('this process has no WebAssembly support');
      // A WebAssembly.Memory reserves gigabytes of address space, which fails under `ulimit -v`. Compiling the module
      // fails on a CPU without SIMD.
      const memory = new api.Memory({ initial: PAGES, maximum: PAGES });
      const module = new api.Module(Buffer.from(KERNEL_BASE64, 'base64'));
      const { exports } = new api.Instance(module, { kernel: { memory } });
      this.run = exports.multiply;
      this.product = exports.product;
      buffer = memory.buffer;
    } catch (error) {
      this.fallbackReason = String(error);
      buffer = new ArrayBuffer(PAGES * PAGE_BYTES);
      this.run = multiplyInJavaScript(buffer);
      this.product = productInJavaScript(buffer);
    }
    this.bytes = Buffer.from(buffer);
    this.i64 = new BigInt64Array(buffer);
    this.i32 = new Int32Array(buffer);
    this.f32 = new Float32Array(buffer);
    this.f64 = new Float64Array(buffer);
    this.rows = {
      i32: new Int32Array(buffer, ROWS_AT),
      f32: new Float32Array(buffer, ROWS_AT),
      f64: new Float64Array(buffer, ROWS_AT),
    };
    this.queries = new Int16Array(buffer, 0, 2 * MAX_DIMENSIONS);
    this.products = new Float64Array(buffer, PRODUCTS_AT, MAX_ROWS);
  }

  /**
   * Sets the query for `multiply`. `codes` contains the query's codes for plain rows, followed by its codes for
   * centred rows.
   */
  setQueries(codes: Int16Array): void {
    this.queries.set(codes);
    this.count = codes.length / 2;
  }

  /** Fills `products` for one or more consecutive rows of one block, starting at buf[start]. */
  multiply(buf: Buffer, start: number, rows: number, rowBytes: number): void {
    buf.copy(this.bytes, ROWS_AT, start, start + rows * rowBytes);
    this.run(ROWS_AT, rows, rowBytes, this.count, PRODUCTS_AT);
  }
}

function productInJavaScript(buffer: ArrayBuffer): Product {
  const codes = new Int8Array(buffer, ROW.codes);
  return (a, b, count) => {
    let sum = 0;
    for (let i = 0; i < count; i++) sum += codes[a + i] * codes[b + i];
    return sum;
  };
}

/** Returns the JavaScript equivalent of `multiply` in kernel.wat. */
function multiplyInJavaScript(buffer: ArrayBuffer): Multiply {
  const codes = new Int8Array(buffer);
  const queries = new Int16Array(buffer);
  const products = new Float64Array(buffer);
  return (row, rows, rowBytes, count, out) => {
    for (let index = 0; index < rows; index++, row += rowBytes) {
      const kind = codes[row + ROW.kind] & KIND_MASK;
      if (kind === KIND.empty) continue;
      const query = (kind - KIND.plain) * count;
      let sum = 0;
      for (let i = 0; i < count; i++) sum += codes[row + ROW.codes + i] * queries[query + i];
      products[(out >> 3) + index] = sum;
    }
  };
}

let shared: Kernel | undefined;

/** Returns this thread's kernel, which is created at the first call. */
export function threadKernel(): Kernel {
  shared ??= new Kernel((globalThis as { WebAssembly?: unknown }).WebAssembly as WebAssemblyApi | undefined);
  return shared;
}
