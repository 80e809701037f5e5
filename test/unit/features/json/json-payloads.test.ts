/**
 * Tests JSON documents in DUMP payloads: the formats of Redis Stack and Redis 8.8, malicious payloads, and the
 * incremental reading of a long payload.
 */
import { encode } from 'cborg';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { PayloadBuild } from '../../../../src/storage/keyspace/rdb/payload-build.ts';
import { damagedPayloads, joined, longLength, sealed, TAIL_BYTES } from '../../../support/module-payloads.ts';
import { expectPayloadThroughSmallBuffers } from '../../storage/files/rdb/small-buffers.ts';
import { JsonServer } from './json-server.ts';

/**
 * The RDB type byte of a module value, the module type id of ReJSON-RL with encoding version 3, and the opcode of a
 * string field.
 */
const HEAD = '078145e25238df912c0305';
const END = '00';

const hex = (text: string): string => Buffer.from(text).toString('hex');

/** Returns an LZF-compressed string that consists of a quote, 1 + 264 × `runs` letters, and a quote. */
function packedLetters(runs: number): (string | Buffer)[] {
  const packed = Buffer.concat([Buffer.from('\x01"a'), Buffer.alloc(3 * runs, 'e0ff00', 'hex'), Buffer.from('\x00"')]);
  return ['c3', longLength(packed.length), longLength(3 + 264 * runs), packed];
}

function dump(server: JsonServer, key: string): Buffer {
  const reply = server.run('DUMP', key);
  return Buffer.from(reply.slice(reply.indexOf('\n') + 1, -2), 'latin1');
}

function restoreDamaged(server: JsonServer, body: Buffer, values: readonly number[]): void {
  const before = server.liveBytes();
  const outcomes = new Set<string>();
  for (const payload of damagedPayloads(body, values)) {
    const reply = String(server.call('RESTORE', 'g', 0, payload));
    outcomes.add(reply.slice(0, 4));
    if (reply === 'OK') expect(JSON.parse(String(server.call('JSON.GET', 'g')))).toBeTypeOf('object');
    server.call('DEL', 'g');
    expect(server.liveBytes()).toBe(before);
  }
  expect(outcomes).toEqual(new Set(['OK', '-ERR']));
}

test('RESTORE accepts the JSON text as a raw, integer-encoded or LZF-compressed RDB string', () => {
  const server = new JsonServer();
  const forms: [(string | Buffer)[], string][] = [
    [['0c', hex('{"a": [1.0]}')], '{"a":[1.0]}'],
    [['c07b'], '123'],
    [['c2ffffff7f'], '2147483647'],
    [packedLetters(1), `"${'a'.repeat(265)}"`],
    [packedLetters(1000), `"${'a'.repeat(264_001)}"`],
  ];
  for (const [parts, text] of forms) {
    expect(server.call('RESTORE', 'k', 0, sealed(HEAD, ...parts, END), 'REPLACE')).toBe('OK');
    expect(server.call('JSON.GET', 'k')).toBe(text);
  }
});

test('a payload cannot make a document that is longer than the limit', () => {
  const server = new JsonServer(undefined, { journalled: false });
  expect(server.call('RESTORE', 'k', 0, sealed(HEAD, ...packedLetters(2_000_000), END))).toMatch(/^-ERR Bad data/);
});

test('each damaged byte is refused, or gives a document that works, and no memory is lost', () => {
  const server = new JsonServer(8, { journalled: false });
  server.call('JSON.SET', 'k', '$', '{"a":[1,"é\\n",{"b":null}],"c":true}');
  restoreDamaged(server, dump(server, 'k').subarray(0, -TAIL_BYTES), [0, 1, 34, 97, 0x80, 0xc3]);
});

test('a long payload is built in short steps, and can be cancelled after any step without a leak', () => {
  const server = new JsonServer(undefined, { journalled: false });
  server.call('JSON.SET', 'k', '$', JSON.stringify(new Array(4).fill(new Array(4000).fill({ id: 1 }))));
  const payload = dump(server, 'k');
  const [ks] = server.access.spaces;
  const before = server.liveBytes();
  for (let steps = 1, isDone = false; !isDone; steps++) {
    const build = new PayloadBuild(ks, payload, () => {});
    for (let i = 0; i < steps; i++) {
      const bytes = ks.arena.liveBytes();
      build.step();
      expect(ks.arena.liveBytes() - bytes).toBeLessThan(32 * 1024);
    }
    isDone = build.isDone;
    build.drop();
    expect(server.liveBytes()).toBe(before);
  }
});

describe('the CBOR of Redis 8.8', () => {
  const CBOR_HEAD = '078145e25238df912c0405';
  const server = new JsonServer(undefined, { journalled: false });

  function bodyOf(...parts: (string | Buffer)[]): Buffer {
    const cbor = joined(...parts);
    return joined(CBOR_HEAD, longLength(cbor.length), cbor, END);
  }

  /** Returns the document, or the error. */
  function restored(...parts: (string | Buffer)[]): unknown {
    const reply = server.call('RESTORE', 'k', 0, sealed(bodyOf(...parts)), 'REPLACE');
    return reply === 'OK' ? server.call('JSON.GET', 'k') : reply;
  }

  /** Returns an LZF-compressed payload with an array of 1 + 132 × `runs` copies of the same 16-bit float. */
  function packedHalves(runs: number): Buffer {
    const first = joined('d854 5a', (2 + 264 * runs).toString(16).padStart(8, '0'), '662e');
    const packed = joined('08', first, Buffer.alloc(3 * runs, 'e0ff01', 'hex'));
    return sealed(CBOR_HEAD, 'c3', longLength(packed.length), longLength(first.length + 264 * runs), packed, END);
  }

  test('loads from a file through small buffers', () => {
    expectPayloadThroughSmallBuffers(sealed(bodyOf('a3 6132 f6 6131 f5 60 f4')));
    expectPayloadThroughSmallBuffers(packedHalves(2));
  });

  test.each([
    ['a1 6161 01', '{"a":1}'],
    ['a3 6132 f6 6131 f5 60 f4', '{"2":null,"1":true,"":false}'],
    ['83 80 a0 81 81 00', '[[],{},[[0]]]'],
    ['82 1b7fffffffffffffff 3b7fffffffffffffff', '[9223372036854775807,-9223372036854775808]'],
    ['84 f93c00 fa3fc00000 fb3fb999999999999a f98000', '[1.0,1.5,0.1,-0.0]'],
    ['69 22 5c 0a 01 2f c3a9 c2a0', '"\\"\\\\\\n\\u0001/é\u00a0"'],
    ['64 efbbbf 61', '"\ufeffa"'],
    ['d840 42 00ff', '[0,255]'],
    ['d845 42 feff', '[65534]'],
    ['d846 44 feffffff', '[4294967294]'],
    ['d847 48 feffffffffffffff', '[18446744073709551614]'],
    ['d848 42 7f80', '[127,-128]'],
    ['d84d 42 feff', '[-2]'],
    ['d84e 44 feffffff', '[-2]'],
    ['d84f 48 0000000000000080', '[-9223372036854775808]'],
    ['d854 48 003c 662e ff7b 0100', '[1.0,0.1,65504.0,6e-8]'],
    ['d855 48 cdcccc3d 0000c0bf', '[0.1,-1.5]'],
    ['d856 48 9a9999999999b93f', '[0.1]'],
    ['da00010000 44 803f cd3d', '[1.0,0.1]'],
    ['a2 6176 d855 40 616e 01', '{"v":[],"n":1}'],
  ])('%s is restored as %s', (cbor, text) => expect(restored(cbor)).toBe(text));

  test.each([
    ['nothing', ''],
    ['two values', '01 01'],
    ['an array that ends early', '83 01 02'],
    ['an array that claims 2^64 elements', '9bffffffffffffffff 01'],
    ['a name that is a number', 'a1 01 01'],
    ['a name that is an array', 'a1 80 01'],
    ['bytes without a tag', '41 00'],
    ['a part of a number', 'd855 43 000000'],
    ['a tag before a number', 'd855 01'],
    ['an unknown tag', 'c1 01'],
    ['NaN', 'f97e00'],
    ['an infinite element', 'd855 44 0000807f'],
    ['undefined', 'f7'],
    ['text that is not UTF-8', '62 c328'],
    ['long text that is not UTF-8', '7a00000002 c328'],
    ['long text that ends early', '7a00000009 61'],
    ['129 levels', `${'81'.repeat(128)}d840 40`],
    ['100,000 levels', `${'81'.repeat(100_000)}00`],
  ])('%s is refused', (_, cbor) => expect(restored(cbor)).toMatch(/^-ERR Bad data/));

  test('random CBOR-encoded documents are restored to their original values', async () => {
    const property = fc.property(fc.jsonValue({ stringUnit: 'grapheme' }), (value) => {
      const plain: unknown = JSON.parse(JSON.stringify(value));
      expect(JSON.parse(String(restored(Buffer.from(encode(plain)))))).toEqual(plain);
    });
    await fc.assert(property, { numRuns: 200 });
  });

  test('long strings are restored intact, both as values and as member names', () => {
    const long = 'é"😀\n'.repeat(20_000);
    const value = { [long]: [long, 1], [`${long}.`]: 'last' };
    expect(restored(Buffer.from(encode(value)))).toBe(JSON.stringify(value));
  });

  test('each damaged byte is refused, or gives a document that works, and no memory is lost', () => {
    const body = bodyOf(
      'a3 6161 83 01 63c3a90a a1 6162 f6 6176 d855 48 cdcccc3d 0000c0bf 7a00000001 63 fb3fb999999999999a',
    );
    restoreDamaged(server, body, [0, 0x1b, 0x5b, 0x7a, 0x7b, 0x7f, 0x9b, 0x9f, 0xbb, 0xc3, 0xd8, 0xdb, 0xf9, 0xff]);
  });

  test('a short payload that unpacks to millions of numbers gets an error', () => {
    expect(server.call('RESTORE', 'few', 0, packedHalves(10))).toBe('OK');
    expect([server.call('JSON.ARRLEN', 'few'), server.call('JSON.GET', 'few', '[-1]')]).toEqual([1321, '0.1']);
    const before = server.liveBytes();
    expect(server.call('RESTORE', 'many', 0, packedHalves(20_000))).toMatch(/^-ERR the command needs too much work/);
    expect(server.liveBytes()).toBe(before);
  });

  test('a long payload is converted in steps', () => {
    const numbers = Buffer.alloc(400_000, 'cdcccc3d', 'hex');
    const build = new PayloadBuild(server.access.spaces[0], sealed(bodyOf('d855 5a00061a80', numbers)), () => {});
    let steps = 0;
    for (; !build.hasValue; steps++) build.step();
    build.drop();
    expect(steps).toBeGreaterThan(100);
  });
});
