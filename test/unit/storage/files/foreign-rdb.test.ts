/**
 * Tests RDB files from servers newer than Redis 7.2. Supported data loads into any number of shards, and the rest is
 * rejected with advice on what to do. `skein check` must agree with the loader.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { DamageError, UnknownDataError } from '../../../../src/storage/files/damage.ts';
import { RDB_OPCODE, RDB_TYPE } from '../../../../src/storage/keyspace/rdb/rdb-types.ts';
import { Crc64 } from '../../../../src/storage/types/encodings/crc64.ts';
import { RdbWriter } from '../../../../src/storage/types/encodings/rdb-writer.ts';
import { listpackOf, ziplistOf } from '../../../compat/old-forms.ts';
import { joined } from '../../../support/module-payloads.ts';
import { outsideData } from '../../../support/outside-data.ts';
import { InProcess } from '../../commands/in-process.ts';
import { load as loadOnce, survey } from './rdb/rdb-in-process.ts';
import { expectSameThroughSmallBuffers } from './rdb/small-buffers.ts';

/** Loads a file, and asserts that small buffers give the same result. */
function load(content: Buffer): ReturnType<typeof loadOnce> {
  const result = loadOnce(content);
  expectSameThroughSmallBuffers(content);
  return result;
}

const LATER_MS = 4_000_000_000_123;

type Write = (out: RdbWriter) => void;

function fileOf(signature: string, write: Write): Buffer {
  const out = new RdbWriter();
  out.text(signature);
  write(out);
  out.byte(RDB_OPCODE.eof);
  const crc = new Crc64();
  crc.update(out.buf, 0, out.pos);
  const sum = Buffer.alloc(8);
  crc.writeTo(sum, 0);
  return Buffer.concat([out.buf.subarray(0, out.pos), sum]);
}

/** Writes each of KEYS with the same value, so that every shard receives a key. */
function eachKey(out: RdbWriter, code: number, write: Write): void {
  for (const key of KEYS) {
    out.byte(code);
    out.stringText(key);
    write(out);
  }
}

const KEYS = Array.from({ length: 8 }, (_, i) => `key ${i}`);
const bytes = (out: RdbWriter, content: Buffer): void => out.string(content, 0, content.length);
const texts = (out: RdbWriter, ...all: string[]): void => {
  for (const text of all) out.stringText(text);
};
const plain: Write = (out) => {
  out.byte(RDB_TYPE.string);
  texts(out, 'after', 'value');
};

describe('hash fields with expiry', () => {
  const FORMS: [name: string, signature: string, code: number, write: Write][] = [
    [
      'of release candidates of Redis 7.4',
      'REDIS0012',
      22,
      (out) => {
        out.length(2);
        out.length(LATER_MS);
        texts(out, 'timed', 'a');
        out.length(0);
        texts(out, 'lasting', 'b');
      },
    ],
    [
      'of the same in a listpack',
      'REDIS0012',
      23,
      (out) => bytes(out, listpackOf(['timed', 'a', LATER_MS, 'lasting', 'b', 0])),
    ],
    [
      'of Redis 7.4',
      'REDIS0012',
      24,
      (out) => {
        out.millis(LATER_MS);
        out.length(2);
        out.length(1);
        texts(out, 'timed', 'a');
        out.length(0);
        texts(out, 'lasting', 'b');
      },
    ],
    [
      'of Redis 8 in a listpack',
      'REDIS0013',
      25,
      (out) => {
        out.millis(LATER_MS);
        bytes(out, listpackOf(['timed', 'a', LATER_MS, 'lasting', 'b', 0]));
      },
    ],
    [
      'of Valkey 9',
      'VALKEY080',
      22,
      (out) => {
        out.length(2);
        texts(out, 'timed', 'a');
        out.millis(LATER_MS);
        texts(out, 'lasting', 'b');
        out.millis(-1);
      },
    ],
  ];

  test.each(FORMS)('load with their expiry times from %s', (_, signature, code, write) => {
    const { server } = load(
      fileOf(signature, (out) => {
        eachKey(out, code, write);
        plain(out);
      }),
    );
    for (const key of KEYS) {
      expect(server.run('HGET', key, 'timed')).toBe('$1\r\na\r\n');
      expect(server.run('HPEXPIRETIME', key, 'FIELDS', 2, 'timed', 'lasting')).toBe(`*2\r\n:${LATER_MS}\r\n:-1\r\n`);
    }
    expect(server.run('GET', 'after')).toBe('$5\r\nvalue\r\n');
  });

  test.each(FORMS)('%s are restored, and journalled in the Redis 7.0 format', (_, signature, code, write) => {
    const out = new RdbWriter();
    out.byte(code);
    write(out);
    out.sealPayload(0, Number(signature.slice(-3)));
    const server = new InProcess();
    expect(server.run('RESTORE', 'h', 0, Buffer.from(out.buf.subarray(0, out.pos)))).toBe('+OK\r\n');
    expect(server.run('HPEXPIRETIME', 'h', 'FIELDS', 1, 'timed')).toBe(`*1\r\n:${LATER_MS}\r\n`);
    const [record] = server.effects();
    const payload = Buffer.from(record.slice(record.indexOf(' 0 ', 10) + 3).replace(/ REPLACE$/, ''), 'latin1');
    expect(payload.readUInt16LE(payload.length - 10)).toBe(10);
  });
});

describe('metadata between keys', () => {
  test('cluster slot info, module data and release-candidate function libraries are accepted', () => {
    const { server, loaded } = load(
      fileOf('REDIS0012', (out) => {
        out.byte(RDB_OPCODE.slotInfo);
        for (const n of [7517, 1, 0]) out.length(n);
        out.byte(RDB_OPCODE.moduleAux);
        // The module id is a name of nine 6-bit characters, followed by a 10-bit version.
        const letters = [...'scdtype00'].map((c) => BigInt(ALPHABET.indexOf(c)));
        out.bigLength((letters.reduce((all, letter) => (all << 6n) | letter, 0n) << 10n) | 1n);
        for (const n of [2, 1, 1, 5, 2, 6]) out.length(n);
        out.length(3);
        out.raw(Buffer.alloc(4), 0, 4);
        out.length(4);
        out.double(1.5);
        out.length(5);
        texts(out, 'state');
        out.length(0);
        out.byte(RDB_OPCODE.functionPreGa);
        texts(out, 'lib', 'LUA');
        out.length(1);
        texts(out, 'what it is for', "redis.register_function('one', function() return 1 end)");
        plain(out);
      }),
    );
    expect(server.run('GET', 'after')).toBe('$5\r\nvalue\r\n');
    expect(server.run('FCALL', 'one', 0)).toBe(':1\r\n');
    expect(loaded.modules).toEqual(['scdtype00']);
  });

  const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_';
});

describe('newer RDB versions', () => {
  test.each(['REDIS0015', 'REDIS0017', 'REDIS0079', 'VALKEY099'])(
    '%s loads only with the right checksum',
    (signature) => {
      const file = fileOf(signature, plain);
      const { server, loaded } = load(file);
      expect([server.run('GET', 'after'), loaded.version]).toEqual(['$5\r\nvalue\r\n', Number(signature.slice(-3))]);
      file[file.length - 1] ^= 1;
      expect(() => load(file)).toThrow(/checksum is wrong/);
    },
  );

  const NAMES = ['7', 'age', 'name'];
  const VALUES = ['', '42', 'Ada'];
  const rawNames: Write = (out) => {
    out.length(NAMES.length);
    texts(out, ...NAMES);
  };
  const template: Write = (out) => {
    out.byte(242);
    out.length(300);
    rawNames(out);
  };
  const packedValues =
    (id: number, values = VALUES): Write =>
    (out) =>
      bytes(out, listpackOf([id, ...values]));
  const plainValues: Write = (out) => texts(out, ...VALUES);
  const number =
    (n: number): Write =>
    (out) =>
      out.length(n);
  const packedNames: Write = (out) => bytes(out, listpackOf([7, 'age', 'name']));
  const compactHashes = (code: number, parts: Write[], head = [template]): Buffer =>
    fileOf('REDIS0015', (out) => {
      for (const write of head) write(out);
      eachKey(out, code, () => {
        for (const write of parts) write(out);
      });
      plain(out);
    });

  test.each<[string, number, Write[]]>([
    ['a listpack with a listpack of names', 29, [number(0), packedNames, packedValues(5)]],
    ['a listpack with plain names', 29, [number(1), rawNames, packedValues(5)]],
    ['a listpack with a reference', 30, [packedValues(300)]],
    ['an array with a listpack of names', 31, [number(0), packedNames, plainValues]],
    ['an array with plain names', 31, [number(1), rawNames, plainValues]],
    ['an array with a reference', 32, [number(300), plainValues]],
  ])('a compact hash loads from %s', (_, code, parts) => {
    const { server } = load(compactHashes(code, parts));
    server.run('HSET', 'expected', ...NAMES.flatMap((name, i) => [name, VALUES[i]]));
    for (const key of KEYS) expect(server.run('HGETALL', key)).toBe(server.run('HGETALL', 'expected'));
  });

  test.each<[Buffer, string]>([
    [compactHashes(30, [packedValues(5)]), 'the hash template 5 is not defined'],
    [compactHashes(32, [number(300), plainValues], []), 'the hash template 300 is not defined'],
    [compactHashes(30, [packedValues(300)], [template, template]), 'the hash template 300 occurs twice'],
    [compactHashes(30, [packedValues(300, ['a', 'b'])]), 'a field without a value'],
    [compactHashes(30, [packedValues(300, [...VALUES, 'more'])]), 'a value without a field'],
    [compactHashes(31, [number(2)]), 'unknown format 2'],
    [compactHashes(31, [number(1), number(0)]), 'has no fields'],
  ])('a damaged compact hash is refused (%#)', (file, message) => {
    expect(() => load(file)).toThrow(message);
  });
});

describe('unknown data is rejected with advice', () => {
  const value: Write = (out) => texts(out, 'x');
  const MODULE = (out: RdbWriter): void => out.bigLength(0n);
  const keyOf =
    (code: number, write: Write): Write =>
    (out) =>
      eachKey(out, code, write);
  test.each<[string, string, Write, RegExp]>([
    [
      'a form in a newer version',
      'REDIS0017',
      keyOf(35, value),
      /RDB type 35 are not known \(key 'key 0'\).*moving.md/,
    ],
    ['an opcode in a newer version', 'REDIS0017', (out) => out.byte(241), /opcode 241 is not known.*moving.md/],
    ["Redis's opcode of templates in a file of Valkey", 'VALKEY081', (out) => out.byte(242), /opcode 242 is not known/],
    ["Valkey's version behind the other signature", 'REDIS0080', plain, /RDB version 80 is not known/],
    [
      'a form of a later Redis',
      'REDIS0014',
      keyOf(40, value),
      /RDB type 40 are not known \(key 'key 0'\).*aof-use-rdb-preamble no/,
    ],
    ['a form of Redis in a file of Valkey', 'VALKEY080', keyOf(24, value), /RDB type 24 of Valkey are not known/],
    [
      'a value of a module',
      'REDIS0011',
      keyOf(7, MODULE),
      /type AAAAAAAAA in version 0 \(key 'key 0'\).*delete such keys/,
    ],
    ['an opcode of Redis Enterprise', 'REDIS0012', (out) => out.byte(107), /opcode 107 is not known.*copy the keys/],
    ['slots on the move', 'VALKEY080', (out) => out.byte(243), /slots were being moved.*Save again/],
  ])('%s', (_, signature, write, message) => {
    const files = fileOf(signature, write);
    expect(() => survey(files)).toThrow(UnknownDataError);
    expect(() => load(files)).toThrow(message);
  });

  test('corrupt data throws DamageError instead', () => {
    expect(() => load(fileOf('REDIS0012', (out) => eachKey(out, 23, value)))).toThrow(DamageError);
  });
});

describe('unusual values that Redis loads', () => {
  test('a listpack element of 16383 bytes loads with the back length of either size', () => {
    const text = 'x'.repeat(16_378);
    for (const backLength of ['7fff', '00ffff']) {
      const list = joined('00000000 0200', 'f0 fa3f0000', Buffer.from(text), backLength, '8161 02', 'ff');
      list.writeUInt32LE(list.length);
      const file = fileOf('REDIS0011', (out) => eachKey(out, RDB_TYPE.hashListpack, (to) => bytes(to, list)));
      expect(load(file).server.run('HGET', KEYS[0], text)).toBe('$1\r\na\r\n');
    }
  });

  test('a score of -0 in a ziplist or listpack is preserved, also by COPY', () => {
    for (const [code, list] of [
      [RDB_TYPE.sortedSetZiplist, ziplistOf(['a', '-0', 'b', 0, 'c', '-0'])],
      [RDB_TYPE.sortedSetListpack, listpackOf(['a', '-0', 'b', 0, 'c', '-0'])],
    ] as const) {
      const { server } = load(fileOf('REDIS0010', (out) => eachKey(out, code, (to) => bytes(to, list))));
      for (const key of KEYS) {
        server.run('COPY', key, 'copy', 'REPLACE');
        for (const name of [key, 'copy'])
          expect(server.run('ZRANGE', name, 0, -1, 'WITHSCORES').replaceAll(/\$\d\r\n|\r\n$/g, '')).toBe(
            '*6\r\na\r\n-0\r\nb\r\n0\r\nc\r\n-0',
          );
      }
    }
  });

  test('a stream whose stored length is wrong loads with its actual number of entries', () => {
    const source = new InProcess();
    for (const id of ['1-1', '2-1', '3-1']) source.run('XADD', 's', id, 'f', 'v');
    const reply = Buffer.from(source.run('DUMP', 's'), 'latin1');
    const payload = reply.subarray(reply.indexOf('\r\n') + 2, -12);
    // The payload has the node count, the id and bytes of the only node, and then the length.
    const at = payload.indexOf(Buffer.from([3, 3, 1]), 1);
    expect(at).toBeGreaterThan(0);
    payload[at] = 7;
    const { server } = load(
      fileOf('REDIS0010', (out) => eachKey(out, payload[0], (to) => to.raw(payload, 1, payload.length))),
    );
    for (const key of KEYS) {
      expect(server.run('XLEN', key)).toBe(':3\r\n');
      expect(server.run('XRANGE', key, '-', '+')).toBe(source.run('XRANGE', 's', '-', '+'));
    }
  });
});

const { directory: SAMPLES, isThere: ARE_THERE, note: WITHOUT } = outsideData('foreign-files');

describe.runIf(ARE_THERE)(`files of other projects${WITHOUT}`, () => {
  test('load with the expected values', () => {
    const loaded = (name: string) => load(readFileSync(join(SAMPLES, name))).server;
    expect(loaded('cluster_slot_info.rdb').run('GET', 'abc')).toBe('$3\r\nabc\r\n');
    for (const name of ['hash_with_expire_v12.rdb', 'hash_lp_with_hexpire_v12.rdb']) {
      const server = loaded(name);
      expect(server.run('HMGET', 'myhash', 'field1', 'field2', 'field3')).toMatch(
        /value1\r\n.*\r\nvalue2\r\n.*\r\nvalue3/,
      );
      expect(server.run('HPEXPIRETIME', 'myhash', 'FIELDS', 3, 'field1', 'field2', 'field3')).toMatch(
        /^\*3\r\n:703687441\d{5}\r\n:703687441\d{5}\r\n:-1\r\n$/,
      );
    }
    const ofValkey = loaded('valkey_hash2_with_hfe.rdb');
    expect(ofValkey.run('HMGET', 'hash2-hfe', 'F1', 'F2', 'F3')).toBe('*3\r\n$2\r\nV1\r\n$2\r\nV2\r\n$2\r\nV3\r\n');
    expect(ofValkey.run('HPEXPIRETIME', 'hash2-hfe', 'FIELDS', 1, 'F3')).toBe('*1\r\n:-1\r\n');
    expect(loaded('zset_zl_v6.rdb').run('ZMSCORE', 'myzset', 'a3', 'a4', 'a5')).toBe(
      '*3\r\n$2\r\n-0\r\n$2\r\n-0\r\n$1\r\n0\r\n',
    );
    const streams = loaded('dump-stream.rdb');
    const count = streams.run('XRANGE', 'test', '-', '+').match(/^\*\d+/)![0];
    expect(streams.run('XLEN', 'test')).toBe(`:${count.slice(1)}\r\n`);
  });
});
