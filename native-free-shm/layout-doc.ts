/**
 * Writes docs/internals/memory-layout.md from the offset tables in this directory: `npx node
 * native-free-shm/layout-doc.ts > docs/internals/memory-layout.md`. layout-doc.test.ts compares the file with this
 * output.
 */
import { Arena, createArenaMemory } from './memory/arena.ts';
import {
  CONTROL_F64_BYTE,
  CONTROL_FIELDS,
  COUNTER_FIELDS,
  FREE_BLOCK_FIELDS,
  type LayoutField,
  OFFSET_MASK,
  PAGE_FIELDS,
  PAGE_WORDS,
  SEGMENT_LEAD_BYTES,
  SEGMENT_SHIFT,
  SLAB_BYTES,
} from './memory/arena-layout.ts';
import { CLASS_BLOCKS, CLASS_BYTES, CLASS_COUNT, MAX_SMALL_BYTES } from './memory/size-classes.ts';
import { HEAP_ROOT_FIELDS } from './tables/expiry-heap.ts';
import { HalfSipHash } from './tables/half-siphash.ts';
import { BUCKET_FIELDS, HashTable, ROOT_FIELDS } from './tables/hash-table.ts';
import { TREE_ROOT_FIELDS } from './tables/tree-nodes.ts';

/** Increment this version whenever the meaning of existing bytes in shared memory changes. */
const LAYOUT_VERSION = 3;

const KEY_BYTES = 16;
const ENTRY_HEADER_BYTES = 16;
const ENTRY_HEADER_BYTES_WITH_EXPIRY = 28;
const SHORT_HEADER_BYTES = 12;
const SHORT_HEADER_BYTES_WITH_EXPIRY = 20;
const HEAP_NODE_BYTES = 12;
/**
 * The key count at which a level (one doubling) of the linear hash table begins. The index size per key peaks in the
 * middle of a level.
 */
const LEVEL_START = 9 * 2 ** 14;

function table(unit: string, fields: readonly LayoutField[]): string {
  const rows = fields.map((field) => `| ${field.name === '' ? '' : field.at} | ${field.name} | ${field.text} |`);
  return [`| ${unit} | name | meaning |`, '|---|---|---|', ...rows].join('\n');
}

function sizeClassTable(): string {
  const rows: string[] = [];
  for (let from = 0; from < CLASS_COUNT; from += 8) {
    const sizes = Array.from(CLASS_BYTES.subarray(from, from + 8));
    const wasted = sizes.map((bytes, i) => SLAB_BYTES - bytes * CLASS_BLOCKS[from + i]);
    rows.push(`| ${sizes.join(' ')} | ${wasted.join(' ')} |`);
  }
  return ['| block sizes | bytes of a slab left over |', '|---|---|', ...rows].join('\n');
}

/** Measures the index bytes per key over one level of growth. */
function indexBudget(): { mean: number; max: number } {
  const arena = new Arena(createArenaMemory(2 ** 28));
  const hashTable = new HashTable(arena, 16, 28);
  const hash = new HalfSipHash(1, 2);
  const root = hashTable.create();
  const key = Buffer.alloc(4);
  let sum = 0;
  let max = 0;
  for (let count = 1; count <= 2 * LEVEL_START; count++) {
    key.writeInt32LE(count);
    const entry = arena.allocate(ENTRY_HEADER_BYTES);
    const value = hash.hash(key, 0, 4);
    arena.i32[entry >>> SEGMENT_SHIFT][(entry & OFFSET_MASK) << 2] = value;
    hashTable.insert(root, value, entry);
    if (count <= LEVEL_START) continue;
    const bytes = hashTable.bytes(root) / count;
    sum += bytes;
    max = Math.max(max, bytes);
  }
  return { mean: sum / LEVEL_START, max };
}

function budgetTable(): string {
  const arena = new Arena(createArenaMemory(2 ** 20));
  const index = indexBudget();
  const rows = [8, 64, 256].map((valueBytes) => {
    const block = arena.blockBytes(arena.allocate(SHORT_HEADER_BYTES + KEY_BYTES + valueBytes));
    const withExpiry = arena.blockBytes(arena.allocate(SHORT_HEADER_BYTES_WITH_EXPIRY + KEY_BYTES + valueBytes));
    const all = (index.mean + block).toFixed(1);
    const max = (index.max + block).toFixed(1);
    return `| ${valueBytes} | ${block} | ${all} | ${max} | ${withExpiry} | ${(index.mean + withExpiry + HEAP_NODE_BYTES).toFixed(1)} |`;
  });
  return [
    `Index per key: ${index.mean.toFixed(2)} bytes on average while the table grows, ${index.max.toFixed(2)} at most (measured`,
    'with tables of more than a few thousand keys).',
    '',
    `| value bytes, ${KEY_BYTES}-byte key | entry block | total, mean | total, max | block with expiry | total with expiry, mean |`,
    '|---|---|---|---|---|---|',
    ...rows,
  ].join('\n');
}

/** Returns the whole text of docs/internals/memory-layout.md. */
export function layoutDocument(): string {
  return `# Layout of shared memory

Version ${LAYOUT_VERSION}. Written by \`npx node native-free-shm/layout-doc.ts > docs/internals/memory-layout.md\` from the tables in the code; a test
compares them. All numbers are little endian. A word is an int32.

## Bytes per key

${budgetTable()}

\`used_memory\` counts blocks, so it grows by these numbers. Free space inside slabs and pages is reported separately.

## Handles

\`\`\`
handle (int32)   | segment: 6 bits | 16-byte granule in the segment: 26 bits |     0 = null
\`\`\`
Segment = handle >>> 26, byte in the segment = (handle & 0x3ffffff) << 4, page number = handle >>> 8 (4 KiB). The segments belong to a
pool that arenas share, and have at most 1 GiB. Segment 0 has only page 0; the others are numbered as they are opened. The buffer of a segment has its
pages, then their part of the page table; in a buffer from the C library they begin at byte ${SEGMENT_LEAD_BYTES}. Handles beyond 32 GiB are negative and are only compared for equality.

## Arena: control area

${table('word', CONTROL_FIELDS)}

Float64 counters from byte ${CONTROL_F64_BYTE}:

${table('float64', COUNTER_FIELDS)}

## Pool: page table

${PAGE_WORDS} words per 4 KiB page:

${table('word', PAGE_FIELDS)}

## Arena: slabs

A slab is 64 KiB of equal blocks, in ${CLASS_COUNT} size classes up to ${MAX_SMALL_BYTES} bytes. Longer blocks are runs of whole pages inside one segment. A free block:

${table('word', FREE_BLOCK_FIELDS)}

${sizeClassTable()}

## Entry, as used by table and heap

| word | name | meaning |
|---|---|---|
| 0 | hash | HalfSipHash-1-3 of the key |
| 1 | meta | bits 0..23 bytes of the key; bit 28: the key starts at byte ${ENTRY_HEADER_BYTES_WITH_EXPIRY} instead of ${ENTRY_HEADER_BYTES} |

If word 1 has bit 31, the entry is short: the top byte of word 2 is the length of the key, which starts at byte ${SHORT_HEADER_BYTES}, or at ${SHORT_HEADER_BYTES_WITH_EXPIRY} with bit 28.

The rest of an entry belongs to its user; for keys see src/storage/keyspace/entry.ts.

## Hash table

Root:

${table('word', ROOT_FIELDS)}

Bucket (64 bytes, in pages of up to 1024):

${table('word', BUCKET_FIELDS)}

## Expiry heap

Root:

${table('word', HEAP_ROOT_FIELDS)}

A page has room for n nodes (4096; the first page 4 … 4096): n float64 expiry times in unix ms, then n entry handles.

## Ordered tree

Root:

${table('word', TREE_ROOT_FIELDS)}

A leaf has room for n elements (62; a single leaf 4 … 62): words 0 … 3 are filled slots, room, previous leaf, next leaf; then n float64
keys, then n entries. An inner node: word 0 is the number of filled slots; from word 4 on 50 float64 keys, then 50 entries, each the first
element of a child, then 50 child handles, then 50 numbers of elements below.

## Other areas

Latch, latch priority, doorbell, ring, heartbeats and counters: see the comment at the top of the file of that name in native-free-shm.
Change table of a shard, 256 KiB of float64 journal positions by key hash, written only while replies can be held: src/storage/journal/change-table.ts.
Versions of a shard, 512 KiB of float64 counters by key hash, written only after OBJECT VERSION: src/storage/shard/shard-versions.ts.
Old blocks for the snapshots of connections, in the store of the copy-on-write snapshot: native-free-shm/snapshots/block-versions.ts.
Hidden slots: src/storage/shard/hidden-slots.ts.
Marks of the replication stream: src/storage/backlog/stream-marks.ts.
The link of a replica to its master: src/storage/backlog/link-state.ts. Each database has a hidden twin, into which a replica loads: src/storage/keyspace/keyspace.ts.
Shard header and roots: src/storage/shard/shared-memory.ts.
The memory of features: src/features/README.md.
`;
}

if (import.meta.main) process.stdout.write(layoutDocument());
