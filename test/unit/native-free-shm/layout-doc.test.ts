import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { layoutDocument } from '../../../native-free-shm/layout-doc.ts';
import {
  BINS,
  CONTROL_F64_BYTE,
  CONTROL_FIELDS,
  CTL_BIN_HEAD,
  CTL_BIN_PAGES,
  CTL_BIN_RUNS,
  CTL_PARTIAL,
  RUN_PAGES_SHIFT,
  SLAB_PAGE_SHIFT,
} from '../../../native-free-shm/memory/arena-layout.ts';
import {
  CLASS_COUNT,
  CLASS_GRANULES,
  CLASS_OF,
  MAX_SMALL_BYTES,
} from '../../../native-free-shm/memory/size-classes.ts';

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8');

describe('layout', () => {
  it('docs/internals/memory-layout.md is what layout-doc.ts prints', () => {
    expect(read('../../../docs/internals/memory-layout.md')).toBe(layoutDocument());
  });

  it('16-byte keys with values of 8, 64 and 256 bytes need at most 57, 105 and 297 bytes', () => {
    const rows = [...layoutDocument().matchAll(/^\| (8|64|256) \| (\d+) \| ([\d.]+) \| ([\d.]+) \|/gm)];
    expect(rows.map((row) => Number(row[2]))).toEqual([48, 96, 288]);
    for (let i = 0; i < 3; i++) expect(Number(rows[i][4])).toBeLessThanOrEqual([57, 105, 297][i]);
  });

  it('SLAB_PAGE_SHIFT equals RUN_PAGES_SHIFT', () => {
    expect(SLAB_PAGE_SHIFT).toBe(RUN_PAGES_SHIFT);
  });

  it('control areas do not overlap', () => {
    const starts = CONTROL_FIELDS.map((field) => field.at);
    expect(starts).toEqual([...starts].sort((a, b) => a - b));
    expect(new Set(starts).size).toBe(starts.length);
    expect(CTL_BIN_RUNS - CTL_BIN_HEAD).toBeGreaterThanOrEqual(BINS);
    expect(CTL_BIN_PAGES - CTL_BIN_RUNS).toBeGreaterThanOrEqual(BINS);
    expect(CTL_PARTIAL - CTL_BIN_PAGES).toBeGreaterThanOrEqual(BINS);
    expect((CTL_PARTIAL + CLASS_COUNT) * 4).toBeLessThanOrEqual(CONTROL_F64_BYTE);
  });

  it('every length up to the longest small block has the smallest class that holds it', () => {
    for (let granules = 1; granules <= MAX_SMALL_BYTES / 16; granules++) {
      const sizeClass = CLASS_OF[granules];
      expect(CLASS_GRANULES[sizeClass]).toBeGreaterThanOrEqual(granules);
      if (sizeClass > 0) expect(CLASS_GRANULES[sizeClass - 1]).toBeLessThan(granules);
    }
  });
});
