/** Values and arguments that lie exactly at a limit. The replies in the transcripts are those of Redis 8.8. */
import type { SeededChoice } from '../../../../e2e/differential/seeded-choice.ts';
import { checkStructures } from '../../oracles/structures.ts';
import { filler } from '../sample.ts';
import { Checks } from './checks.ts';
import type { Drill, Lab } from './lab.ts';

/** Each type has a key at each of its limits, and one beyond. */
async function checkEncodings(lab: Lab): Promise<void> {
  await lab.play(`
    CONFIG SET hash-max-listpack-entries 2 hash-max-listpack-value 3 list-max-listpack-size 2
    CONFIG SET zset-max-listpack-entries 2 zset-max-listpack-value 3
    CONFIG SET set-max-intset-entries 3 set-max-listpack-entries 2 set-max-listpack-value 3
    HSET h1 abc def g h; HSET h2 a b c d e f; HSET h3 abcd e; HSET h4 a bcde; HSET h5 a b; HSET h5 abc def
    HSETNX h6 a b; HINCRBY h6 abc 999; HSETNX h7 a b; HSETNX h7 c d; HINCRBY h7 e 1; HSETEX h8 FIELDS 2 abc def g h
    ZADD z1 1 abc 2 d; ZADD z2 1 a 2 b 3 c; ZADD z3 1 abcd; ZADD z4 1 a; ZADD z4 2 abc; ZUNIONSTORE z5 1 z1
    SADD s1 1 2 3; SADD s2 1 2 3 4; SADD s3 abc d; SADD s4 a b c; SADD s5 abcd; SADD s6 123; SADD s6 abc
    SADD s7 a; SADD s7 abc; SADD s8 1 2; SADD s8 3; SADD s9 1234; SADD s9 a; SADD t 1 2 3; SADD t 4
    RPUSH l1 a b; RPUSH l2 a b c`);
  const encodings = {
    listpack: 'h1 h5 h6 h8 l1 s3 s6 s7 z1 z4 z5',
    hashtable: 'h2 h3 h4 h7 s2 s4 s5 s9 t',
    quicklist: 'l2',
    intset: 's1 s8',
    skiplist: 'z2 z3',
  };
  const checks = new Checks();
  for (const next of ['DEBUG RELOAD', 'FLUSHALL']) {
    for (const [encoding, keys] of Object.entries(encodings))
      for (const key of keys.split(' ')) checks.add(['OBJECT', 'ENCODING', key], encoding);
    checks.add(next.split(' '));
  }
  await checks.run(lab);
}

/** These lengths and integers are the last or first of an encoding, in memory or in a file. */
function checkElements(checks: Checks): void {
  const around = (edge: number): number[] => [edge - 1, edge, edge + 1];
  const texts = [0, 1, ...[16, 64, 126, 255, 4096, 16_379, 16_384].flatMap(around)].map(filler);
  const integers = [7n, 12n, 15n, 23n, 31n, 53n, 63n].flatMap((bits) =>
    [-1n, 0n].flatMap((step) => [2n ** bits + step, -(2n ** bits) + step]),
  );
  const elements = [...integers.map(String), ...texts];
  const pairs = elements.flatMap((element, i) => [i, element]);
  const names = elements.map((_, i) => i);
  checks.add(['CONFIG', 'SET', 'hash-max-listpack-entries', 128, 'hash-max-listpack-value', 20_000]);
  checks.add(['CONFIG', 'SET', 'zset-max-listpack-entries', 128, 'zset-max-listpack-value', 20_000]);
  checks.add(['CONFIG', 'SET', 'list-max-listpack-size', -5]);
  checks.add(['MSET', ...pairs]);
  for (const text of texts)
    checks.add(['SET', `key${text}`.slice(0, text.length), 1, 'PXAT', 2 ** 43 - (text.length % 2)]);
  checks.add(['RPUSH', 'list', ...elements]);
  checks.add(['ZADD', 'sorted', ...pairs]);
  checks.add(['XADD', 'stream', 1, ...pairs]);
  for (const key of ['hash', 'timed']) checks.add(['HSET', key, ...names.flatMap((name) => [name, filler(5000)])]);
  checks.add(['HEXPIRE', 'timed', 9999, 'FIELDS', names.length, ...names]);
  for (const key of ['hash', 'timed']) checks.add(['HSETEX', key, 'KEEPTTL', 'FIELDS', names.length, ...pairs], 1);
  for (const next of ['DEBUG RELOAD', 'PING']) {
    checks.add(['MGET', ...names], elements);
    for (const { length } of texts)
      checks.add(['PEXPIRETIME', `key${filler(length)}`.slice(0, length)], 2 ** 43 - (length % 2));
    checks.add(['LRANGE', 'list', 0, -1], elements);
    checks.add(['LPOS', 'list', elements[0], 'RANK', -1], 0);
    checks.add(['ZREVRANGE', 'sorted', 0, -1], elements.toReversed());
    checks.add(['XREVRANGE', 'stream', '+', '-'], [['1-0', pairs]]);
    for (const key of ['hash', 'timed']) checks.add(['HMGET', key, ...names], elements);
    checks.add(next.split(' '));
  }
}

/** Moves a bit field of each kind exactly to its least and its greatest value, and beyond them. */
function checkBitFields(checks: Checks, choice: SeededChoice): void {
  for (const type of ['i1', 'u1', 'i8', 'u8', 'i32', 'u33', 'i53', 'i54', 'u63', 'i64']) {
    const [isSigned, bits] = [type[0] === 'i', Number(type.slice(1))];
    const wrap = (value: bigint): bigint => (isSigned ? BigInt.asIntN : BigInt.asUintN)(bits, value);
    const min = isSigned ? -(2n ** BigInt(bits - 1)) : 0n;
    const max = wrap(min - 1n);
    const field = [type, choice.between(0, 9)];
    for (const [from, by] of [
      [max - 1n, 1n],
      [max, 1n],
      [min + 1n, -1n],
      [min, -1n],
    ]) {
      const fits = wrap(from + by) === from + by;
      const results = { WRAP: wrap(from + by), SAT: fits ? from + by : from, FAIL: fits ? from + by : null };
      for (const [overflow, result] of Object.entries(results)) {
        checks.add(['BITFIELD', 'field', 'SET', ...field, from]);
        checks.add(
          ['BITFIELD', 'field', 'OVERFLOW', overflow, 'INCRBY', ...field, by, 'GET', ...field],
          [result, result ?? from],
        );
      }
    }
  }
}

const ARGUMENTS = String.raw`
  HSET h f v g 1; HPEXPIREAT h 4000000000000 FIELDS 1 f; RPUSH l a 1; SADD s a 1; ZADD z 1.5 a; XADD x 1-2 f v n 3
  DEBUG DIGEST-VALUE h l s z x → [8206116f17c2… a4b574dfd44a… 012434e5fd10… 4abede9eeefb… 6ca06909b2db…]
  ZADD z LT CH 1.5 a; ZADD z GT INCR 0 a; ZADD z LT INCR 0 a; ZCOUNT z (1.5 2; ZCOUNT z " 1" 1.5 → 0; nil; nil; 0; 1
  ZLEXCOUNT z [a [a; ZLEXCOUNT z (a [a; ZCOUNT z "" 2; ZCOUNT z ( 2 → 1; 0; 1; 1
  LINDEX l -2; LINDEX l -3; LINDEX l 2; LSET l 2 x; LSET l 0 b; LSET l -2 c; LPOS l c RANK -1
    → a; nil; nil; -ERR…; OK; OK; 0
  MSET one ohmytextxa two mynewtexta; LCS one two; LCS one two IDX WITHMATCHLEN
    → OK; mytexta; [matches [[[9 9] [9 9] 1] [[4 7] [5 8] 4] [[2 3] [0 1] 2]] len 7]
  LCS one two IDX MINMATCHLEN 4; BITOP OR or one two; GET or; BITPOS one 1 0 0 BIT; BITPOS one 1 1 1 BIT
    → [matches [[[4 7] [5 8]]] len 7]; 10; oyo}wu}||a; -1; 1
  MSET [ 1 ] 1 ^ 1 \ 1 a\ 1; KEYS [; KEYS a\; KEYS [\; KEYS [\]; KEYS [\^] → OK; []; [a\]; [\]; []]; [^]
  GEOADD g 180 85.05112878 ne -180 -85.05112878 sw 0 0 zero 0 0.001 near 10 70 a 10.01 70 b 10 82 c 10.1 82 d → 8
  GEOADD g 180.000001 0 out; GEOSEARCH g FROMMEMBER zero BYRADIUS 0 m; GEOSEARCH g FROMMEMBER zero BYBOX 0 0 m
    → -ERR…; [zero]; [zero]
  GEOSEARCH g FROMMEMBER a BYRADIUS 400 m ASC; GEOSEARCH g FROMMEMBER c BYRADIUS 1600 m DESC → [a b]; [d c]
  GEOSEARCH g FROMLONLAT 0 0 BYRADIUS 30000 km ASC COUNT 6; GEOSEARCH g FROMLONLAT 0 0 BYBOX 1 1 km DESC
    → [zero near a b c d]; [near zero]
  CONFIG SET stream-node-max-entries 2; ${[1, 2, 3, 4, 5, 6, 7].map((id) => `XADD t ${id} f v`).join('; ')}
  XTRIM t MINID ~ 2; XTRIM t MAXLEN ~ 0 LIMIT 1; XTRIM t MAXLEN ~ 0 LIMIT 2 → 0; 0; 2
  XGROUP CREATE t g 0; XREADGROUP GROUP g c COUNT 1 STREAMS t >; XDEL t 4; XINFO GROUPS t
    → OK; [[t [[3-0 [f v]]]]]; 1; [[name g consumers 1 pending 1 last-delivered-id 3-0 entries-read 3 lag nil]]
  XTRIM t MAXLEN 1 ACKED; XREADGROUP GROUP g c COUNT 2 STREAMS t >; XACK t g 5; XTRIM t MAXLEN 1 ACKED; XLEN t
    → 0; [[t [[5-0 [f v]] [6-0 [f v]]]]]; 1; 1; 3
  XACK t g 3; XTRIM t MINID 6 ACKED; XTRIM t MAXLEN 1 DELREF; XPENDING t g; XSETID t 6; XSETID t 7; XINFO GROUPS t
    → 1; 1; 1; [0 nil nil nil]; -ERR…; OK; [[name g consumers 1 pending 0 last-delivered-id 6-0 entries-read nil lag 1]]
  XADD i 1 f v; XCFGSET i IDMP-MAXSIZE 2; XADD i IDMP p a * f v; XADD i IDMP p b * f v; XADD i IDMP q a * f v
  XADD i IDMP p a * f v; XLEN i; XADD i IDMP p c * f v; XADD i IDMP p b * f v; XLEN i → …; 4; …; …; 5
  XADD i IDMP p a * f v; XLEN i; DEBUG RELOAD; XADD i IDMP q a * f v; XLEN i → …; 6; OK; …; 6`;

/** The strings are compressed and decompressed in the background. The first is too short, and the last two are long. */
async function checkConversion(lab: Lab): Promise<void> {
  const values = [7, 200, 256, 257, 3000].map((length) => 'abcdefg '.repeat(400).slice(0, length));
  const read = `MGET 0 1 2 3 4; GETRANGE 4 1024 2047; PEXPIRETIME 4
    → [${values.join(' ')}]; ${values[4].slice(1024, 2048)}; 4000000000000`;
  await lab.play(`
    FLUSHALL; ${values.map((value, i) => `SET ${i} "${value}" PXAT 4000000000000`).join('; ')}
    CONFIG SET string-compression yes
    INFO ⇒ compression_converting:0 compressed_strings:4 compressed_strings_original_bytes:3713
    ${read}
    CONFIG SET string-compression no
    INFO ⇒ compression_converting:0 compressed_strings:0 compressed_strings_bytes:0
    ${read}`);
}

export const EDGE_DRILLS: Record<string, Drill> = {
  async 'values at their limits'(lab, choice) {
    lab.useThresholds({ minCompressedBytes: 8, lz77StringBytes: 256, compressedChunkBytes: 1024 });
    await lab.start({ shards: '1', workers: '1' });
    await lab.play(ARGUMENTS);
    checkStructures(lab.server.life);
    await checkConversion(lab);
    await lab.play('FLUSHALL');
    await checkEncodings(lab);
    const checks = new Checks();
    for (const check of [checkElements, checkBitFields]) check(checks, choice);
    await checks.run(lab);
  },
};
