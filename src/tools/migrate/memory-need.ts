/**
 * Estimates the memory that Skein's data will need in another server. The source's `used_memory` does not tell, because
 * Skein may store its values compressed.
 */
import { humanBytes } from '../../engine/stats/human-bytes.ts';
import type { Peer } from './peer.ts';

/** The `used_memory` of an empty Redis. */
const STARTUP_BYTES = 1 << 20;
/** The mean cost of a key in one of Redis's hash tables: its bucket, and its share of the collision chains. */
const TABLE_BYTES = 17;
/** Redis allocates an object header together with the key, the expiry time and, up to this total size, the value. */
const MAX_EMBEDDED_BYTES = 64;
const OBJECT_BYTES = 16;
const EXPIRY_BYTES = 8;
/** Below these shares of its estimate, the data certainly does not fit. Redis encodes collections differently. */
const LEAST_SHARE = { strings: 0.9, others: 0.7 };

/** Returns the size of an allocation in jemalloc, which has four size classes for each power of two. */
function allocated(bytes: number): number {
  const step = Math.max(16, 2 ** (Math.ceil(Math.log2(bytes)) - 3));
  return Math.ceil(bytes / step) * step;
}

/** Returns the size of a string with Redis's header and terminator. */
function sdsBytes(length: number): number {
  return length + (length < 256 ? 4 : length < 65_536 ? 6 : 10);
}

export interface MemoryNeed {
  readonly bytes: number;
  /** The estimate, less its margin of error. */
  readonly leastBytes: number;
}

/** Adds up the `used_memory` of Redis 8.8 for a set of keys. */
export class RedisMemory implements MemoryNeed {
  private strings = 0;
  private others = 0;

  addString(keyBytes: number, valueBytes: number): void {
    const [object, value] = [OBJECT_BYTES + sdsBytes(keyBytes), sdsBytes(valueBytes)];
    const isEmbedded = object + value <= MAX_EMBEDDED_BYTES;
    this.strings += TABLE_BYTES + (isEmbedded ? allocated(object + value) : allocated(object) + allocated(value));
  }

  /** Adds a key of another type. `skeinBytes` is its MEMORY USAGE in Skein. */
  addOther(skeinBytes: number): void {
    this.others += TABLE_BYTES + OBJECT_BYTES + skeinBytes;
  }

  /** Adds the cost of `keys` expiry times. */
  addExpiries(keys: number): void {
    this.others += keys * (TABLE_BYTES + EXPIRY_BYTES);
  }

  /** Adds the bytes that the keys of `addOther` save in Skein by compression. */
  addSaved(bytes: number): void {
    this.others += bytes;
  }

  get bytes(): number {
    return STARTUP_BYTES + this.strings + this.others;
  }

  get leastBytes(): number {
    return LEAST_SHARE.strings * this.strings + LEAST_SHARE.others * this.others;
  }
}

/** Returns the sentence that reports an estimate for Redis. */
export function redisMemoryText({ bytes }: MemoryNeed): string {
  return `The data will need about ${humanBytes(bytes)} of memory in Redis 8.8.`;
}

const infoNumber = ({ facts }: Peer, field: string): number => Number(facts.get(field) ?? 0);

/** Returns the bytes that a server saves by compression. Redis and earlier versions of Skein report none. */
function savedBytes(peer: Peer): number {
  return Math.max(0, infoNumber(peer, 'used_memory_uncompressed') - infoNumber(peer, 'used_memory'));
}

function savedStringBytes(peer: Peer): number {
  return infoNumber(peer, 'compressed_strings_original_bytes') - infoNumber(peer, 'compressed_strings_bytes');
}

/** Estimates during the survey of the keys whether the data fits into the target. */
export class MemorySurvey {
  private readonly source: Peer;
  private readonly target: Peer;
  private readonly redis = new RedisMemory();
  /** The least memory of the keys in a Skein server without compression. */
  private plainBytes = 0;
  private isComplete = true;

  constructor(source: Peer, target: Peer) {
    this.source = source;
    this.target = target;
    const savedByLists = Math.max(0, savedBytes(source) - savedStringBytes(source));
    this.redis.addSaved(savedByLists);
    this.plainBytes = LEAST_SHARE.others * savedByLists;
    for (const [name, value] of source.facts)
      if (/^db\d+$/.test(name)) this.redis.addExpiries(Number(/\bexpires=(\d+)/.exec(value)?.[1] ?? 0));
  }

  /** Measures keys of the source's selected database. `types` are the replies of TYPE. */
  async add(keys: readonly string[], types: readonly string[]): Promise<void> {
    if (!this.source.isSkein || !this.isComplete) return;
    const isString = (i: number): boolean => types[i] === 'string';
    const sizes = await this.source.tryAll(
      keys.map((key, i) => (isString(i) ? ['STRLEN', key] : ['MEMORY', 'USAGE', key])),
    );
    for (const [i, { kind, text }] of sizes.entries()) {
      // A key that has been deleted or has changed its type since TYPE is left out.
      if (kind === 'error') this.isComplete &&= text.startsWith('WRONGTYPE');
      else if (isString(i)) {
        this.redis.addString(keys[i].length, Number(text));
        this.plainBytes += keys[i].length + Number(text);
      } else if (kind === 'integer') {
        this.redis.addOther(Number(text));
        this.plainBytes += LEAST_SHARE.others * Number(text);
      }
    }
  }

  /** Returns the sentences for the report. It has an obstacle only if the data certainly does not fit. */
  async findings(): Promise<{ notes: string[]; obstacles: string[] }> {
    const { target } = this;
    const max = infoNumber(target, 'maxmemory');
    const need = target.isSkein ? await this.needInSkein() : this.redis;
    const notes: string[] = [];
    if (!target.isSkein)
      notes.push(
        this.isComplete
          ? redisMemoryText(need)
          : 'The source refuses STRLEN or MEMORY USAGE, so the memory that the data will need is unknown.',
      );
    if (max === 0 || need.bytes <= max) return { notes, obstacles: [] };
    const limit = `the target's maxmemory, ${humanBytes(max)}`;
    if (need.leastBytes <= max) return { notes: [...notes, `The data may exceed ${limit}.`], obstacles: [] };
    const remedy = target.isSkein ? 'Raise it, or turn on compression at the target.' : 'Raise it.';
    return { notes, obstacles: [`The data needs about ${humanBytes(need.bytes)}, more than ${limit}. ${remedy}`] };
  }

  /** The size has a lower bound only if the source is Skein, and the target stores nothing more compactly. */
  private async needInSkein(): Promise<MemoryNeed> {
    const { source, target } = this;
    if (!source.isSkein) return { bytes: infoNumber(source, 'used_memory'), leastBytes: 0 };
    const data = infoNumber(source, 'allocator_allocated');
    const compresses =
      target.facts.get('string_compression') === 'yes' || (await target.setting('list-compress-depth')) !== '0';
    if (compresses) return { bytes: data, leastBytes: 0 };
    // `allocator_allocated` includes deleted values that have not been freed yet, so it is no lower bound.
    return { bytes: data + savedBytes(source), leastBytes: this.plainBytes };
  }
}
