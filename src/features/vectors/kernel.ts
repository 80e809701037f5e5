/**
 * Multiplies rounded rows with a rounded query. WebAssembly cannot address an arena, so each thread has one small
 * memory, and copies rows into it.
 *
 *   memory   | two queries of int16 | products f64 | rows of a scan | slots for single rows (row-distances.ts) |
 */
import { MAX_DIMENSIONS } from './distances.ts';
import { MAX_LINKS } from './graph-layout.ts';
import { KIND, KIND_MASK, MAX_ROW_CODE, ROW, rowBytesFor, rowsPerBlockFor } from './row-layout.ts';

/** kernel.wat, assembled. After a change of that file, the failing test prints the new text. */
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

/** The kernel takes this many numbers at a time. It reads past the end of a row, where the query has zeros. */
const STRIDE = 32;
const MAX_ROWS = rowsPerBlockFor(1);
const PRODUCTS_AT = 2 * MAX_DIMENSIONS * 2;
const ROWS_AT = PRODUCTS_AT + Math.ceil((MAX_ROWS + 1) / 8) * 64;
const PAGE_BYTES = 65536;
export const SLOTS_AT = Math.ceil((ROWS_AT + rowBytesFor(MAX_DIMENSIONS) + STRIDE) / PAGE_BYTES) * PAGE_BYTES;
const SLOTS_BYTES = 2 * 2 ** 20;
/** `origin` has the vector whose neighbours are wanted. The slots from `kept` on are for a list of links. */
export const SLOT = { centre: 0, origin: 1, other: 2, kept: 3 } as const;
const PAGES = (SLOTS_AT + SLOTS_BYTES) / PAGE_BYTES;

type Multiply = (row: number, rows: number, rowBytes: number, count: number, out: number) => void;
type Product = (a: number, b: number, count: number) => number;

/** The part of WebAssembly that is used here. With `--jitless` Node.js has none. */
export interface WebAssemblyApi {
  Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer };
  Module: new (bytes: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { exports: { multiply: Multiply; product: Product } };
}

/** Returns the number of codes in a query, which is filled up with zeros. */
export function queryCodesFor(dimensions: number): number {
  return Math.ceil(dimensions / STRIDE) * STRIDE;
}

/** Returns the greatest code of a query with which no sum of the kernel overflows. */
export function maxQueryCodeFor(dimensions: number): number {
  return Math.min(0x7fff, Math.floor(0x7fffffff / ((MAX_ROW_CODE + 1) * (queryCodesFor(dimensions) / 4))));
}

/** Returns the greatest M whose lists fit into the slots. It is 14 for the longest vectors. */
export function maxLinksFor(dimensions: number): number {
  return Math.min(MAX_LINKS, (Math.floor(SLOTS_BYTES / rowBytesFor(dimensions)) - SLOT.kept) >> 1);
}

/** Falls back to JavaScript if WebAssembly cannot be used. Each `multiply` overwrites `products` and `rows`. */
export class Kernel {
  /** Says why the slower JavaScript loop is used, or is null if WebAssembly is. */
  readonly fallbackReason: string | null = null;
  /** The results of `multiply`, one per row. Those of empty rows mean nothing. */
  readonly products: Float64Array;
  /** The copy of the rows that `multiply` has made. It is in the processor's cache, unlike the rows in the arena. */
  readonly rows: { i32: Int32Array; f32: Float32Array; f64: Float64Array };
  /** These five show the whole memory. */
  readonly bytes: Buffer;
  readonly i64: BigInt64Array;
  readonly i32: Int32Array;
  readonly f32: Float32Array;
  readonly f64: Float64Array;
  /** Returns the product of the first `count` codes, a multiple of 8, of the rows at two addresses of the memory. */
  readonly product: Product;
  private readonly queries: Int16Array;
  private readonly run: Multiply;
  private count = 0;

  constructor(api: WebAssemblyApi | undefined) {
    let buffer: ArrayBuffer;
    try {
      if (api === undefined) throw new Error('this process has no WebAssembly');
      // A memory reserves gigabytes of address space, which fails under `ulimit -v`. A module fails on a processor
      // without SIMD.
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

  /** Sets the codes of the query for plain rows, followed by those for centred rows. */
  setQueries(codes: Int16Array): void {
    this.queries.set(codes);
    this.count = codes.length / 2;
  }

  /** Fills `products` for one or more rows of one block, which begin at buf[start]. */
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

/** Returns a function that does the same as `multiply` in kernel.wat. */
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
