/** Documents in DUMP payloads: the form of Redis Stack, hostile payloads, and the steps in which a long one is read. */
import { expect, test } from 'vitest';
import { PayloadBuild } from '../../../../src/storage/keyspace/rdb/payload-build.ts';
import { RdbWriter } from '../../../../src/storage/types/encodings/rdb-writer.ts';
import { JsonServer } from './json-server.ts';

/** The type of a module's value, the id of ReJSON-RL in version 3, and the mark of a string part. */
const HEAD = '078145e25238df912c0305';
const END = '00';
/** The RDB version of Redis Stack 7.2. */
const VERSION = 11;

const hex = (text: string): string => Buffer.from(text).toString('hex');
const longLength = (length: number): string => `80${length.toString(16).padStart(8, '0')}`;

function sealed(...parts: (string | Buffer)[]): Buffer {
  const body = Buffer.concat(parts.map((part) => (typeof part === 'string' ? Buffer.from(part, 'hex') : part)));
  const out = new RdbWriter();
  out.raw(body, 0, body.length);
  out.sealPayload(0, VERSION);
  return Buffer.from(out.buf.subarray(0, out.pos));
}

/** Returns a string in LZF: a quote, 1 + 264 × `runs` letters, and a quote. */
function packedLetters(runs: number): (string | Buffer)[] {
  const packed = Buffer.concat([Buffer.from('\x01"a'), Buffer.alloc(3 * runs, 'e0ff00', 'hex'), Buffer.from('\x00"')]);
  return ['c3', longLength(packed.length), longLength(3 + 264 * runs), packed];
}

function dump(server: JsonServer, key: string): Buffer {
  const reply = server.run('DUMP', key);
  return Buffer.from(reply.slice(reply.indexOf('\n') + 1, -2), 'latin1');
}

test('the text may have each form in which Redis saves a string', () => {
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
  const body = dump(server, 'k').subarray(0, -10);
  const before = server.liveBytes();
  const outcomes = new Set<string>();
  for (let at = 1; at < body.length; at++) {
    const changed = [0, 1, 34, 97, 0x80, 0xc3].map((byte) => Buffer.from(body).fill(byte, at, at + 1));
    for (const bytes of [body.subarray(0, at), ...changed]) {
      const reply = String(server.call('RESTORE', 'g', 0, sealed(bytes)));
      outcomes.add(reply.slice(0, 4));
      if (reply === 'OK') expect(JSON.parse(String(server.call('JSON.GET', 'g')))).toBeTypeOf('object');
      server.call('DEL', 'g');
      expect(server.liveBytes()).toBe(before);
    }
  }
  expect(outcomes).toEqual(new Set(['OK', '-ERR']));
});

test('a long payload is built in short steps, and can be given up after each', () => {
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
