/** Vector fields whose numbers have 16 or 8 bits. */
import { describe, expect, test } from 'vitest';
import { SearchServer } from './search-server.ts';

const server = new SearchServer({ shards: 2, journalled: false });

/** `blob` is the hexadecimal form of `json` after rounding, and `squares` is its squared length. */
const TYPES = [
  { type: 'FLOAT16', json: [1.5001, -2, 0], blob: '003e00c00000', squares: '6.25', invalid: [65520] },
  { type: 'BFLOAT16', json: [1.501, -2, 0], blob: 'c03f00c00000', squares: '6.25', invalid: [3.4e38] },
  { type: 'INT8', json: [-128, 127, 1], blob: '807f01', squares: '32514', invalid: [128, -129, 0.5] },
  { type: 'UINT8', json: [255, 128, 0], blob: 'ff8000', squares: '81409', invalid: [256, -1, 0.5] },
];

describe.each(TYPES)('$type', ({ type, json, blob, squares, invalid }) => {
  const bytes = Buffer.from(blob, 'hex');
  const zero = Buffer.alloc(bytes.length);
  const nearest = (vector: Buffer) =>
    server.call('FT.SEARCH', 'i', '*=>[KNN 5 @v $q AS d]', 'SORTBY', 'd', 'RETURN', 1, 'd', 'PARAMS', 2, 'q', vector);

  test.each([
    ['HASH', 'v', 'FLAT'],
    ['HASH', 'v', 'HNSW'],
    ['JSON', '$.v', 'HNSW'],
    ['JSON', '$.all[*]', 'FLAT'],
  ])('vectors on %s at %s are found with %s, and invalid ones count as indexing failures', (on, path, algorithm) => {
    server.line('FLUSHALL');
    server.line(`FT.CREATE i ON ${on} SCHEMA ${path} AS v VECTOR ${algorithm} 6 TYPE ${type} DIM 3 DISTANCE_METRIC L2`);
    const setJson = (key: string, v: number[]) => server.call('JSON.SET', key, '$', JSON.stringify({ v, all: [v, v] }));
    if (on === 'HASH') {
      server.call('HSET', 'a', 'v', bytes);
      server.call('HSET', 'zero', 'v', zero);
      server.call('HSET', 'float32', 'v', Buffer.alloc(12));
    } else {
      setJson('a', json);
      setJson('zero', [0, 0, 0]);
      for (const number of invalid) setJson(`invalid${number}`, [0, number, 0]);
    }
    expect(nearest(bytes)).toEqual([2, 'a', ['d', '0'], 'zero', ['d', squares]]);
    expect(nearest(zero)).toEqual([2, 'zero', ['d', '0'], 'a', ['d', squares]]);
    expect(nearest(Buffer.alloc(12))).toContain(`expected size (${bytes.length})`);
    const info = String(server.line('FT.INFO i'));
    expect(info).toContain(`data_type,${type},`);
    expect(info).toContain(`hash_indexing_failures,${on === 'HASH' ? 1 : invalid.length},`);
  });
});
