/**
 * Tests a second record sink beside the journals. Running its records in order as client commands must rebuild the same
 * data.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../src/engine/api/records/operation.ts';
import { RecordSink } from '../../../../src/engine/api/records/record-sink.ts';
import type { RecordWriter } from '../../../../src/engine/api/records/record-writer.ts';
import type { Keyspace } from '../../../../src/storage/keyspace/keyspace.ts';
import { InProcess, WITH_DEBUG } from '../../commands/in-process.ts';

/** Keeps the records of each operation as one list. */
class Collector extends RecordSink implements RecordWriter {
  readonly published: { db: number; words: Buffer[] }[][];
  private staged: { db: number; words: Buffer[] }[] = [];

  constructor(published: Collector['published']) {
    super();
    this.published = published;
  }
  override start(_ctx: Operation, _ks: Keyspace, db: number): RecordWriter {
    this.staged.push({ db, words: [] });
    return this;
  }
  override publish(): boolean {
    if (this.staged.length > 0) this.published.push(this.staged);
    this.staged = [];
    return false;
  }
  override discard(): void {
    this.staged = [];
  }
  arg(buf: Buffer, start: number, end: number): void {
    this.staged.at(-1)!.words.push(Buffer.from(buf.subarray(start, end)));
  }
  argText(text: string): void {
    this.staged.at(-1)!.words.push(Buffer.from(text, 'latin1'));
  }
  argNumber(n: number): void {
    this.argText(String(n));
  }
  argBig(n: bigint): void {
    this.argText(String(n));
  }
}

const SHARDS = 4;
const key = fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f');
const member = fc.constantFrom('1', '2', '3', 'x');
const command = fc.oneof(
  fc.tuple(fc.constantFrom('SET', 'APPEND', 'SADD', 'RPUSH', 'PFADD'), key, member),
  fc
    .tuple(fc.constantFrom('SPOP', 'LPOP', 'DEL', 'INCRBYFLOAT'), key)
    .map(([name, k]) => (name === 'INCRBYFLOAT' ? [name, k, '0.1'] : [name, k])),
  fc.tuple(fc.constantFrom('RENAME', 'SUNIONSTORE', 'COPY', 'RPOPLPUSH'), key, key),
  fc.tuple(fc.constant('MSET'), key, member, key, member),
  fc.tuple(fc.constant('MOVE'), key, fc.constantFrom('0', '1')),
  fc.tuple(fc.constant('SELECT'), fc.constantFrom('0', '1')),
  fc.constantFrom(['FLUSHALL'], ['FLUSHDB'], ['SWAPDB', '0', '1'], ['FUNCTION', 'FLUSH']),
);
const operation = fc.oneof(
  { weight: 4, arbitrary: command.map((one) => [one]) },
  { weight: 1, arbitrary: fc.array(command, { maxLength: 5 }).map((all) => [['MULTI'], ...all, ['EXEC']]) },
  { weight: 1, arbitrary: fc.tuple(key, key).map(([a, b]) => [['EVAL', SCRIPT, '2', a, b]]) },
);
const SCRIPT =
  "redis.call('SET', KEYS[1], 'from a script'); redis.call('FLUSHDB'); return redis.call('SADD', KEYS[2], 'x')";

function twoSinks(options: { journalled: boolean }): { server: InProcess; published: Collector['published'] } {
  const published: Collector['published'] = [];
  const otherSinks = () => [new Collector(published)];
  return {
    server: new InProcess({ ...options, shards: SHARDS, databases: 2, otherSinks, settings: WITH_DEBUG }),
    published,
  };
}

describe('a second record sink', () => {
  test.each([true, false])('can rebuild the data; with journals: %s', async (journalled) => {
    await fc.assert(
      fc.property(fc.array(operation, { maxLength: 40 }), (operations) => {
        const { server, published } = twoSinks({ journalled });
        for (const words of operations.flat()) server.run(...words);
        const copy = new InProcess({ shards: 1, databases: 2, settings: WITH_DEBUG });
        for (const { db, words } of published.flat()) {
          copy.run('SELECT', db);
          expect(copy.run(...words)).not.toMatch(/^-/);
        }
        expect(copy.digest()).toBe(server.digest());
      }),
      { numRuns: 25 },
    );
  });

  test('gets one record for a command that concerns all shards; each journal gets its own', () => {
    const { server, published } = twoSinks({ journalled: true });
    server.run('FLUSHALL');
    expect(published.map((records) => records.map(({ words }) => words.join(' ')))).toEqual([['FLUSHALL']]);
    expect(server.records().map(({ shard, words }) => [shard, ...words])).toEqual(
      Array.from({ length: SHARDS }, (_, shard) => [shard, 'FLUSHALL']),
    );
  });

  test('gets the records of a transaction together, and none of a script that is undone and starts again', () => {
    const { server, published } = twoSinks({ journalled: true });
    for (const words of [['MULTI'], ['SET', 'a', '1'], ['SET', 'b', '2'], ['EXEC']]) server.run(...words);
    server.run('EVAL', "redis.call('SET', KEYS[1], '3'); return redis.call('SET', 'undeclared', '4')", '1', 'a');
    expect(published.map((records) => records.map(({ words }) => words.join(' ')))).toEqual([
      ['SET a 1', 'SET b 2'],
      ['SET a 3', 'SET undeclared 4'],
    ]);
  });
});
