import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { systemFiles } from '../../../../../src/env/files.ts';
import { RdbFileReader } from '../../../../../src/storage/files/rdb/rdb-file-reader.ts';
import { SAVED } from '../stored-state.ts';
import { filesWith } from './rdb-in-process.ts';

const SIZES = [1_200_000, 10, 1_200_000, 3_000_000, 1_100_000, 900_000, 900_000];

test.each([false, true])('reads values that are longer than its buffer; old bytes are kept: %s', (isKept) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-reader-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'dump.rdb');
  const values = SIZES.map((size) => randomBytes(size));
  writeFileSync(path, Buffer.concat([Buffer.from('REDIS0010'), ...values]));
  const reader = new RdbFileReader(systemFiles, path);
  onTestFinished(() => reader.close());
  reader.beforeMove = () => isKept;
  for (const value of values) {
    reader.need(value.length);
    expect(value.compare(reader.buf, reader.pos, reader.pos + value.length)).toBe(0);
    reader.pos += value.length;
  }
});

test('skips a long value without growing its buffer', () => {
  const files = filesWith(Buffer.from(`REDIS0010${'x'.repeat(1000)}yz`));
  files.readAheadBytes = () => 16;
  const reader = new RdbFileReader(files, SAVED);
  reader.skip(1000);
  expect([String.fromCharCode(reader.byte()), reader.buf.length]).toEqual(['y', 16]);
  expect(() => reader.skip(2)).toThrow('unexpected end');
});
