/** Decides whether and how a string is compressed. Each thread has one compressor for all shards. */
import { THRESHOLDS } from '../../../thresholds.ts';
import { type DictionaryMemory, DictionaryStore } from './dictionary-store.ts';
import { DictionaryTrainer, NO_SCOPE, ONE_SCOPE, type ScopeRules } from './dictionary-trainer.ts';
import { looksRandom } from './incompressible.ts';
import { Lz77Encoder } from './lz77.ts';
import {
  FrameDecoder,
  longFrameOf,
  MAX_COMPRESSED_STRING_BYTES,
  SHORT_HEADER_BYTES,
  writeShortHeader,
} from './string-frames.ts';

/** Returns the length of the longest frame that is worth its cost in CPU time. */
function maxFrameBytes(length: number): number {
  return length - 1 - (length >> 3);
}

/** Returns true if buf[start, end) is worth an attempt. */
export function mayCompress(buf: Buffer, start: number, end: number): boolean {
  const length = end - start;
  if (length < THRESHOLDS.minCompressedBytes || length > MAX_COMPRESSED_STRING_BYTES) return false;
  // The HyperLogLog commands change a value in place, also one that SET has stored. It begins with "HYLL".
  if (buf[start] === 0x48 && buf[start + 1] === 0x59 && buf[start + 2] === 0x4c && buf[start + 3] === 0x4c)
    return false;
  return !looksRandom(buf, start, end);
}

/** Returns true if a string of this length gets a long frame, which should be made and read without a latch. */
export function isLong(length: number): boolean {
  return length > THRESHOLDS.lz77StringBytes;
}

/** Turns strings into frames (string-frames.ts). It allocates its buffers when they are first needed. */
export class StringCompressor {
  /** The setting string-compression. `compress` ignores it. */
  isOn = false;
  /** Returns the current rules. A server replaces it with those of its ACL users. */
  rules: () => ScopeRules = () => ONE_SCOPE;
  /** The result of `compress`, valid until the next call. */
  frame: Buffer = Buffer.alloc(0);
  readonly store: DictionaryStore;
  readonly decoder: FrameDecoder;
  private parts: { encoder: Lz77Encoder; trainer: DictionaryTrainer } | null = null;

  constructor(memory: DictionaryMemory) {
    this.store = new DictionaryStore(memory);
    this.decoder = new FrameDecoder(this.store);
  }

  /** Applies the setting. Turning it off retires all dictionaries. */
  follow(isOn: boolean): void {
    if (this.isOn && !isOn) this.store.retireAll();
    this.isOn = isOn;
  }

  /**
   * Compresses buf[start, end) into frame[0, result), and may sample it. Returns 0 if the string is better stored as it
   * is. `scope` comes from `rules`, which the caller may have read before.
   */
  compress(buf: Buffer, start: number, end: number, scope: number, rules = this.rules()): number {
    if (!mayCompress(buf, start, end)) return 0;
    const length = end - start;
    if (isLong(length)) {
      const frame = this.longFrame(buf.subarray(start, end));
      this.frame = frame ?? this.frame;
      return frame?.length ?? 0;
    }
    const { encoder, trainer } = this.parts ?? this.createParts();
    encoder.load(buf, start, end);
    const slot = scope === NO_SCOPE ? null : trainer.choose(rules, scope);
    writeShortHeader(encoder.outputView, slot === null ? 0 : slot.number, length);
    this.frame = encoder.output;
    return Math.max(encoder.encode(slot, SHORT_HEADER_BYTES, maxFrameBytes(length)), 0);
  }

  /** Returns the frame of a long string that `mayCompress` accepts, or null if it gains too little. Needs no latch. */
  longFrame(bytes: Buffer): Buffer | null {
    return longFrameOf(bytes, this.store.newFrameSerial(), maxFrameBytes(bytes.length));
  }

  private createParts(): NonNullable<StringCompressor['parts']> {
    const encoder = new Lz77Encoder();
    return (this.parts = { encoder, trainer: new DictionaryTrainer(this.store, encoder) });
  }

  /** Overwrites what this thread's buffers still hold of the last values. */
  eraseBuffers(): void {
    this.parts?.encoder.input.fill(0);
    this.parts?.encoder.output.fill(0);
    this.frame.fill(0);
    this.decoder.erase();
  }
}
