/**
 * Tests hash field expiry: replies, visibility, removal by shard maintenance, and that a replay yields the same state.
 */
import * as fc from 'fast-check';
import { describe, expect, it, test } from 'vitest';
import { ShardMaintenance } from '../../../src/engine/dispatch/maintenance/shard-maintenance.ts';
import { InProcess } from './in-process.ts';

type Words = (string | number)[];

function expectReplies(server: InProcess, cases: [words: Words, reply: string][]): void {
  for (const [words, reply] of cases) expect(server.run(...words), words.join(' ')).toBe(reply);
}

function effectsOf(server: InProcess, ...words: Words): string[] {
  server.effects();
  server.run(...words);
  return server.effects().map((line) => line.slice(4));
}

/** Returns a function that runs the maintenance that the shard's owner does between commands. */
function upkeepOf(server: InProcess): () => void {
  const { executor } = server.parts();
  const maintenance = new ShardMaintenance({
    executor,
    headers: server.access.headers,
    owns: () => true,
    isAbandoned: () => false,
    process: server.access.process,
    uptimeMs: () => 0,
  });
  return () => {
    while (maintenance.tick(server.nowMs));
  };
}

const fieldsCount = (server: InProcess, key: string): number => {
  const ks = server.access.spaces[0];
  const bytes = Buffer.from(key);
  const h = ks.find(0, ks.hasher.hash(bytes, 0, bytes.length), bytes, 0, bytes.length);
  return h === 0 ? 0 : ks.values.hashes.count(ks.structure(h), ks.encodingOf(h));
};

describe('setting and reading field expiry', () => {
  it('HEXPIRE, HTTL and related commands reply with a status code or a time for each field', () => {
    const server = new InProcess();
    const now = server.nowMs;
    server.run('HSET', 'h', 'a', 1, 'b', 2, 'c', 3);
    expectReplies(server, [
      [['HEXPIRE', 'none', 10, 'FIELDS', 2, 'a', 'b'], '*2\r\n:-2\r\n:-2\r\n'],
      [['HEXPIRE', 'h', 10, 'FIELDS', 3, 'a', 'x', 'b'], '*3\r\n:1\r\n:-2\r\n:1\r\n'],
      [['HTTL', 'h', 'FIELDS', 4, 'a', 'b', 'c', 'x'], '*4\r\n:10\r\n:10\r\n:-1\r\n:-2\r\n'],
      [['HPTTL', 'h', 'FIELDS', 1, 'a'], '*1\r\n:10000\r\n'],
      [['HEXPIRETIME', 'h', 'FIELDS', 1, 'a'], `*1\r\n:${now / 1000 + 10}\r\n`],
      [['HPEXPIRETIME', 'h', 'FIELDS', 2, 'a', 'c'], `*2\r\n:${now + 10000}\r\n:-1\r\n`],
      [['HTTL', 'none', 'FIELDS', 1, 'a'], '*1\r\n:-2\r\n'],
      [['HPEXPIRE', 'h', 5000, 'NX', 'FIELDS', 2, 'a', 'c'], '*2\r\n:0\r\n:1\r\n'],
      [['HPEXPIRE', 'h', 5000, 'XX', 'FIELDS', 2, 'a', 'c'], '*2\r\n:1\r\n:1\r\n'],
      [['HPEXPIRE', 'h', 5000, 'GT', 'FIELDS', 2, 'a', 'b'], '*2\r\n:0\r\n:0\r\n'],
      [['HPEXPIRE', 'h', 5001, 'gt', 'FIELDS', 1, 'a'], '*1\r\n:1\r\n'],
      [['HPEXPIRE', 'h', 5001, 'LT', 'FIELDS', 2, 'a', 'b'], '*2\r\n:0\r\n:1\r\n'],
      [['HPERSIST', 'h', 'FIELDS', 3, 'a', 'a', 'x'], '*3\r\n:1\r\n:-1\r\n:-2\r\n'],
      [['HPERSIST', 'none', 'FIELDS', 1, 'a'], '*1\r\n:-2\r\n'],
      [['HPEXPIRE', 'h', 700, 'LT', 'FIELDS', 1, 'a'], '*1\r\n:1\r\n'],
      [['HPEXPIRE', 'h', 700, 'GT', 'FIELDS', 1, 'b'], '*1\r\n:0\r\n'],
      [['HTTL', 'h', 'FIELDS', 1, 'a'], '*1\r\n:1\r\n'],
      [['HEXPIREAT', 'h', now / 1000 + 3, 'FIELDS', 1, 'a'], '*1\r\n:1\r\n'],
      [['HPEXPIREAT', 'h', now + 4, 'FIELDS', 1, 'b'], '*1\r\n:1\r\n'],
      [['HPTTL', 'h', 'FIELDS', 2, 'a', 'b'], '*2\r\n:3000\r\n:4\r\n'],
      [['HEXPIREAT', 'h', 1, 'FIELDS', 2, 'a', 'a'], '*2\r\n:2\r\n:-2\r\n'],
      [['HEXPIRE', 'h', 0, 'FIELDS', 2, 'b', 'c'], '*2\r\n:2\r\n:2\r\n'],
      [['EXISTS', 'h'], ':0\r\n'],
    ]);
  });

  it('errors are checked in the same order as in Redis', () => {
    const server = new InProcess();
    server.run('HSET', 'h', 'a', 1);
    const misplaced = '-ERR Mandatory argument FIELDS is missing or not at the right position\r\n';
    const miscounted = '-ERR The `numfields` parameter must match the number of arguments\r\n';
    const positive = '-ERR Number of fields must be a positive integer\r\n';
    expectReplies(server, [
      [['HEXPIRE', 'h', 'x', 'FIELDS', 1, 'a'], '-ERR value is not an integer or out of range\r\n'],
      [['HEXPIRE', 'h', -1, 'FIELDS', 1, 'a'], '-ERR invalid expire time, must be >= 0\r\n'],
      [['HEXPIRE', 'h', '9223372036854775807', 'FIELDS', 1, 'a'], "-ERR invalid expire time in 'hexpire' command\r\n"],
      [['HPEXPIREAT', 'h', 2 ** 46, 'FIELDS', 1, 'a'], "-ERR invalid expire time in 'hpexpireat' command\r\n"],
      [['HEXPIRE', 'h', 1, 'FIELD', 1, 'a'], '-ERR unknown argument: FIELD\r\n'],
      [['HEXPIRE', 'h', 1, 'NX', 'XX', 'FIELDS', 1, 'a'], '-ERR Multiple condition flags specified\r\n'],
      [['HEXPIRE', 'h', 1, 'FIELDS', 0, 'a'], '-ERR Parameter `numFields` should be greater than 0\r\n'],
      [['HEXPIRE', 'h', 1, 'FIELDS', 2, 'a'], '-ERR wrong number of arguments\r\n'],
      [['HEXPIRE', 'h', 1, 'FIELDS', 1, 'a', 'b'], '-ERR unknown argument: b\r\n'],
      [['HGETEX', 'h', 'FIELDS', 1, 'FIELDS', 'FIELDS', 1, 'a'], '-ERR FIELDS keyword specified multiple times\r\n'],
      [['HTTL', 'h', 'FIELDS', 'x', 'a'], positive],
      [['HTTL', 'h', 'a', 1, 'a'], misplaced],
      [['HPERSIST', 'h', 'FIELDS', -1, 'a'], positive],
      [['HGETDEL', 'h', 'FIELDS', 2, 'a'], miscounted],
      [
        ['HGETEX', 'h', 'EX', 1, 'PX', 1, 'FIELDS', 1, 'a'],
        '-ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified\r\n',
      ],
      [
        ['HSETEX', 'h', 'KEEPTTL', 'PX', 1, 'FIELDS', 1, 'a', 'b'],
        '-ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified\r\n',
      ],
      [
        ['HSETEX', 'h', 'FNX', 'FXX', 'FIELDS', 1, 'a', 'b'],
        '-ERR Only one of FXX or FNX arguments can be specified\r\n',
      ],
      [['HSETEX', 'h', 'FIELDS', 2, 'a', 'b', 'c'], '-ERR wrong number of arguments\r\n'],
      [['HSETEX', 'h', 'PERSIST', 'FIELDS', 1, 'a', 'b'], '-ERR unknown argument: PERSIST\r\n'],
    ]);
    expect(server.run('HTTL', 'h', 'FIELDS', 1, 'a')).toBe('*1\r\n:-1\r\n');
    expect(server.effects()).toEqual(['0 0 HSET h a 1']);
  });

  it('HSETEX and HGETEX apply their conditions and expiry options, and HGETDEL deletes what it returns', () => {
    const server = new InProcess();
    expectReplies(server, [
      [['HSETEX', 'h', 'FXX', 'FIELDS', 1, 'a', 1], ':0\r\n'],
      [['HSETEX', 'h', 'XX', 'FIELDS', 1, 'a', 1], ':0\r\n'],
      [['HSETEX', 'h', 'NX', 'XX', 'FIELDS', 1, 'a', 1], '-ERR syntax error\r\n'],
      [['HSETEX', 'h', 'NX', 'FNX', 'EX', 10, 'FIELDS', 2, 'a', 1, 'b', 2], ':1\r\n'],
      [['HSETEX', 'h', 'NX', 'FIELDS', 1, 'z', 1], ':0\r\n'],
      [['HSETEX', 'h', 'FNX', 'FIELDS', 2, 'c', 1, 'b', 3], ':0\r\n'],
      [['HTTL', 'h', 'FIELDS', 3, 'a', 'b', 'c'], '*3\r\n:10\r\n:10\r\n:-2\r\n'],
      [['HSETEX', 'h', 'KEEPTTL', 'FIELDS', 2, 'a', 3, 'c', 4], ':1\r\n'],
      [['HTTL', 'h', 'FIELDS', 2, 'a', 'c'], '*2\r\n:10\r\n:-1\r\n'],
      [['HSETEX', 'h', 'FXX', 'FIELDS', 1, 'a', 5], ':1\r\n'],
      [['HTTL', 'h', 'FIELDS', 1, 'a'], '*1\r\n:-1\r\n'],
      [['HGETEX', 'h', 'PX', 500, 'FIELDS', 3, 'a', 'x', 'c'], '*3\r\n$1\r\n5\r\n$-1\r\n$1\r\n4\r\n'],
      [['HPTTL', 'h', 'FIELDS', 3, 'a', 'b', 'c'], '*3\r\n:500\r\n:10000\r\n:500\r\n'],
      // Options may also follow the fields, as in Redis 8.8.
      [['HEXPIRE', 'h', 100, 'FIELDS', 1, 'a', 'GT'], '*1\r\n:1\r\n'],
      [['HGETEX', 'h', 'FIELDS', 2, 'a', 'b', 'PERSIST'], '*2\r\n$1\r\n5\r\n$1\r\n2\r\n'],
      [['HTTL', 'h', 'FIELDS', 3, 'a', 'b', 'c'], '*3\r\n:-1\r\n:-1\r\n:1\r\n'],
      [['HGETEX', 'h', 'FIELDS', 1, 'b'], '*1\r\n$1\r\n2\r\n'],
      [['HSETEX', 'h', 'PXAT', 1, 'FIELDS', 2, 'b', 9, 'new', 9], ':1\r\n'],
      [['HGETALL', 'h'], '*4\r\n$1\r\na\r\n$1\r\n5\r\n$1\r\nc\r\n$1\r\n4\r\n'],
      [['HGETEX', 'h', 'PXAT', 1, 'FIELDS', 2, 'a', 'a'], '*2\r\n$1\r\n5\r\n$-1\r\n'],
      [['HGETDEL', 'h', 'FIELDS', 3, 'c', 'c', 'a'], '*3\r\n$1\r\n4\r\n$-1\r\n$-1\r\n'],
      [['EXISTS', 'h'], ':0\r\n'],
      [['HGETDEL', 'h', 'FIELDS', 1, 'c'], '*1\r\n$-1\r\n'],
      [['HSETEX', 'h', 'PXAT', 1, 'FIELDS', 1, 'b', 9], ':1\r\n'],
      [['EXISTS', 'h'], ':0\r\n'],
    ]);
  });
});

describe('expired fields', () => {
  /** Creates a hash with the expired fields a and b and the live field c. */
  function lapsed(): InProcess {
    const server = new InProcess();
    server.run('HSET', 'h', 'a', 1, 'b', 2, 'c', 3);
    server.run('HPEXPIRE', 'h', 100, 'FIELDS', 2, 'a', 'b');
    server.nowMs += 100;
    server.effects();
    return server;
  }

  /**
   * Like `lapsed`, but adds a field with a very long name that expires before a and b. The next command removes only
   * the long field, so a and b remain stored although they have expired.
   */
  function leftOver(): InProcess {
    const server = lapsed();
    server.nowMs -= 100;
    server.run('HSETEX', 'h', 'PX', 50, 'FIELDS', 1, 'x'.repeat(70_000), 1);
    server.nowMs += 100;
    server.effects();
    return server;
  }

  it('are invisible to all commands from the millisecond of their expiry, and the first access removes them', () => {
    const early = lapsed();
    early.nowMs--;
    expect(early.run('HLEN', 'h')).toBe(':3\r\n');
    const cases: [words: Words, reply: string][] = [
      [['HLEN', 'h'], ':1\r\n'],
      [['HGET', 'h', 'a'], '$-1\r\n'],
      [['HMGET', 'h', 'a', 'c'], '*2\r\n$-1\r\n$1\r\n3\r\n'],
      [['HEXISTS', 'h', 'a'], ':0\r\n'],
      [['HSTRLEN', 'h', 'a'], ':0\r\n'],
      [['HGETALL', 'h'], '*2\r\n$1\r\nc\r\n$1\r\n3\r\n'],
      [['HKEYS', 'h'], '*1\r\n$1\r\nc\r\n'],
      [['HVALS', 'h'], '*1\r\n$1\r\n3\r\n'],
      [['HSCAN', 'h', 0], '*2\r\n$1\r\n0\r\n*2\r\n$1\r\nc\r\n$1\r\n3\r\n'],
      [['HRANDFIELD', 'h'], '$1\r\nc\r\n'],
      [['HRANDFIELD', 'h', 5], '*1\r\n$1\r\nc\r\n'],
      [['HRANDFIELD', 'h', -2], '*2\r\n$1\r\nc\r\n$1\r\nc\r\n'],
      [['HTTL', 'h', 'FIELDS', 2, 'a', 'c'], '*2\r\n:-2\r\n:-1\r\n'],
      [['HEXPIRE', 'h', 9, 'FIELDS', 1, 'a'], '*1\r\n:-2\r\n'],
      [['HPERSIST', 'h', 'FIELDS', 1, 'a'], '*1\r\n:-2\r\n'],
      [['HGETEX', 'h', 'PERSIST', 'FIELDS', 1, 'a'], '*1\r\n$-1\r\n'],
      [['HGETDEL', 'h', 'FIELDS', 1, 'a'], '*1\r\n$-1\r\n'],
      [['HSETEX', 'h', 'FXX', 'FIELDS', 1, 'a', 1], ':0\r\n'],
    ];
    for (const one of cases) {
      // As in Redis, HSCAN skips expired fields without deleting them.
      const isScan = one[0][0] === 'HSCAN';
      const [server, slower] = [lapsed(), leftOver()];
      expectReplies(server, [one]);
      expect(server.effects()).toEqual(isScan ? [] : ['0 0 HDEL h a b']);
      expectReplies(slower, [one]);
      expect(fieldsCount(slower, 'h')).toBe(isScan ? 4 : 3);
    }
  });

  it('delete the key and its expiry time if no other field is left', () => {
    const server = lapsed();
    server.run('PEXPIRE', 'h', 5000);
    server.run('HPEXPIRE', 'h', 1, 'FIELDS', 1, 'c');
    server.nowMs++;
    expect(effectsOf(server, 'HSET', 'h', 'd', 4)).toEqual(['HDEL h c', 'HSET h d 4']);
    expect(server.run('PTTL', 'h')).toBe(':-1\r\n');
  });

  it('are journalled as deleted even if the command that finds them throws, as expired keys are', () => {
    const server = lapsed();
    server.run('SET', 'k', 1, 'PX', 1);
    server.nowMs++;
    server.effects();
    for (const key of ['h', 'k']) expect(server.run('HGETEX', key, 'x'.repeat(17 << 20), 1, 'a')).toMatch(/^-ERR/);
    expect(server.effects()).toEqual(['0 0 HDEL h a b', '0 0 DEL k']);
  });

  it('count as new when set again, and the journal records the result', () => {
    const cases: [words: Words, reply: string, effects: string[]][] = [
      [['HSET', 'h', 'a', 9], ':1\r\n', ['HSET h a 9']],
      [['HSETNX', 'h', 'a', 9], ':1\r\n', ['HSET h a 9']],
      [['HINCRBY', 'h', 'a', 9], ':9\r\n', ['HSET h a 9']],
      [['HINCRBYFLOAT', 'h', 'a', 9], '$1\r\n9\r\n', ['HSET h a 9']],
      [['HSETEX', 'h', 'FNX', 'FIELDS', 1, 'a', 9], ':1\r\n', ['HSETEX h FIELDS 1 a 9']],
      [
        ['HSETEX', 'h', 'KEEPTTL', 'FIELDS', 2, 'a', 9, 'c', 3],
        ':1\r\n',
        ['HSETEX h KEEPTTL FIELDS 2 a 9 c 3', 'HPERSIST h FIELDS 1 a'],
      ],
    ];
    for (const [words, reply, effects] of cases) {
      const server = leftOver();
      expect(server.run(...words), words.join(' ')).toBe(reply);
      expect(
        server
          .effects()
          .slice(1)
          .map((line) => line.slice(4)),
      ).toEqual(effects);
      expect(server.run('HTTL', 'h', 'FIELDS', 1, 'a')).toBe('*1\r\n:-1\r\n');
      expect(server.run('HGET', 'h', 'a')).toBe('$1\r\n9\r\n');
    }
  });

  it('are removed by HDEL but not counted', () => {
    const server = leftOver();
    expect(server.run('HDEL', 'h', 'a')).toBe(':0\r\n');
    expect(server.effects().slice(1)).toEqual(['0 0 HDEL h a']);
    expect(server.run('HDEL', 'h', 'b', 'c')).toBe(':1\r\n');
    expect(server.effects()).toEqual(['0 0 HDEL h b', '0 0 HDEL h b c']);
    expect(server.run('EXISTS', 'h')).toBe(':0\r\n');
  });

  it('are removed and journalled by maintenance, which deletes the key with its last field', () => {
    const server = lapsed();
    const ks = server.access.spaces[0];
    const tick = upkeepOf(server);
    ks.fieldExpiries.check(0);
    tick();
    const [record, ...rest] = server.effects();
    expect(record.split(' ').toSorted().join(' ')).toBe('0 0 HDEL a b h');
    expect(rest).toEqual([]);
    expect(fieldsCount(server, 'h')).toBe(1);
    expect(ks.fieldExpiries.count(0)).toBe(0);
    server.run('HPEXPIRE', 'h', 5, 'FIELDS', 1, 'c');
    server.run('RENAME', 'h', 'g');
    server.run('EXPIRE', 'g', 100);
    ks.fieldExpiries.check(0);
    server.nowMs += 5;
    server.effects();
    tick();
    expect(server.effects()).toEqual(['0 0 HDEL g c']);
    expect(server.run('EXISTS', 'g')).toBe(':0\r\n');
    expect(ks.count(0)).toBe(0);
    expect(ks.expiries.count(0)).toBe(0);
  });

  it('are removed in batches when many expire at once', () => {
    const server = new InProcess();
    const names = Array.from({ length: 500 }, (_, i) => `f${i}`);
    server.run('HSET', 'h', ...names.flatMap((name) => [name, 1]), 'stays', 1);
    server.run('HPEXPIRE', 'h', 10, 'FIELDS', names.length, ...names);
    server.nowMs += 10;
    server.effects();
    upkeepOf(server)();
    const records = server.effects();
    expect(records.length).toBeGreaterThan(10);
    expect(records.flatMap((line) => line.split(' ').slice(4)).sort()).toEqual(names.sort());
    expect(server.run('HGETALL', 'h')).toBe('*2\r\n$5\r\nstays\r\n$1\r\n1\r\n');
  });

  it('HSET clears the expiry, HINCRBY and HINCRBYFLOAT keep it', () => {
    const server = new InProcess();
    server.run('HSET', 'h', 'a', 1, 'b', 1);
    server.run('HEXPIRE', 'h', 100, 'FIELDS', 2, 'a', 'b');
    server.run('HINCRBY', 'h', 'a', 1);
    const at = server.nowMs + 100_000;
    expect(effectsOf(server, 'HINCRBYFLOAT', 'h', 'a', '0.5')).toEqual([
      'HSET h a 2.5',
      `HPEXPIREAT h ${at} FIELDS 1 a`,
    ]);
    expect(server.run('HTTL', 'h', 'FIELDS', 2, 'a', 'b')).toBe('*2\r\n:100\r\n:100\r\n');
    server.run('HSET', 'h', 'a', 1);
    expect(server.run('HTTL', 'h', 'FIELDS', 2, 'a', 'b')).toBe('*2\r\n:-1\r\n:100\r\n');
    server.run('HSET', 'h', 'b', 1);
    expect(server.access.spaces[0].fieldExpiries.count(0)).toBe(0);
  });
});

it('the journal records absolute times and only the fields that changed', () => {
  const server = new InProcess();
  const now = server.nowMs;
  server.run('HSET', 'h', 'a', 1, 'b', 2, 'c', 3);
  const cases: [words: Words, effects: string[]][] = [
    [['HEXPIRE', 'h', 7, 'FIELDS', 2, 'a', 'x'], [`HPEXPIREAT h ${now + 7000} FIELDS 1 a`]],
    [['HPEXPIRE', 'h', 7, 'NX', 'FIELDS', 3, 'a', 'b', 'c'], [`HPEXPIREAT h ${now + 7} FIELDS 2 b c`]],
    [['HPEXPIRE', 'h', 7, 'NX', 'FIELDS', 1, 'a'], []],
    [['HEXPIREAT', 'h', 1, 'FIELDS', 2, 'c', 'x'], ['HDEL h c']],
    [['HPERSIST', 'h', 'FIELDS', 2, 'a', 'x'], ['HPERSIST h FIELDS 1 a']],
    [['HPERSIST', 'h', 'FIELDS', 1, 'a'], []],
    [['HGETEX', 'h', 'FIELDS', 1, 'a'], []],
    [['HGETEX', 'h', 'EX', 1, 'FIELDS', 2, 'a', 'x'], [`HPEXPIREAT h ${now + 1000} FIELDS 1 a`]],
    [['HGETEX', 'h', 'PERSIST', 'FIELDS', 2, 'a', 'x'], ['HPERSIST h FIELDS 1 a']],
    [['HGETEX', 'h', 'PXAT', 5, 'FIELDS', 1, 'a'], ['HDEL h a']],
    [['HSETEX', 'h', 'FNX', 'EX', 3, 'FIELDS', 1, 'd', 4], [`HSETEX h PXAT ${now + 3000} FIELDS 1 d 4`]],
    [['HSETEX', 'h', 'PXAT', 3, 'FIELDS', 2, 'd', 4, 'e', 5], ['HDEL h d']],
  ];
  for (const [words, effects] of cases) expect(effectsOf(server, ...words), words.join(' ')).toEqual(effects);
});

// ---- random commands, and their journal replayed

const key = fc.constantFrom('h', 'g');
const field = fc.constantFrom('a', 'b', 'c', 'd', 'e');
const fields = fc.array(field, { minLength: 1, maxLength: 3 }).map((names) => ['FIELDS', names.length, ...names]);
const span = fc.integer({ min: 0, max: 30 });
const number = fc.integer({ min: 1, max: 99 });
const life = fc.oneof(
  fc.tuple(fc.constant('PX'), span),
  fc.constant(['KEEPTTL']),
  fc.constant([]),
) as fc.Arbitrary<Words>;
const row = (name: string, ...parts: fc.Arbitrary<unknown>[]): fc.Arbitrary<Words> =>
  fc.tuple(...parts).map((found) => [name, ...(found.flat() as Words)]);
const fieldCommand = fc.oneof(
  row('HSET', key, field, number),
  row('HSET', key, field, number, field, number),
  row('HSET', key, field, number, field, number, field, number),
  row('HSETNX', key, field, number),
  row('HINCRBY', key, field, number),
  row('HINCRBYFLOAT', key, field, number),
  row('HDEL', key, field, field),
  row('HPEXPIRE', key, span, fc.constantFrom([], ['NX'], ['XX'], ['GT'], ['LT']), fields),
  row('HPEXPIRE', key, span, fields),
  row('HPERSIST', key, fields),
  row('HGETDEL', key, fields),
  row('HGETEX', key, fc.oneof(fc.tuple(fc.constant('PX'), span), fc.constant(['PERSIST'])), fields),
  row(
    'HSETEX',
    key,
    fc.constantFrom([], ['FNX'], ['FXX']),
    life,
    fc.tuple(fc.constant('FIELDS'), fc.constant(1)),
    field,
    number,
  ),
);
const keyCommand = fc.oneof(
  row('PEXPIRE', key, fc.integer({ min: 20, max: 60 })),
  row('PERSIST', key),
  row('RENAME', key, key),
  row('COPY', key, key, fc.constant('REPLACE')),
  row('HGETALL', key),
  row('SELECT', fc.constantFrom(0, 1)),
  row('SWAPDB', fc.constant(0), fc.constant(1)),
  row('MOVE', key, fc.constantFrom(0, 1)),
);
const step = fc.oneof(
  { weight: 12, arbitrary: fieldCommand },
  { weight: 2, arbitrary: keyCommand },
  { weight: 2, arbitrary: fc.integer({ min: 1, max: 15 }).map((ms): Words => ['(time)', ms]) },
  { weight: 1, arbitrary: fc.constant<Words>(['(upkeep)']) },
);

/** Returns the state to compare: for each database and key, its expiry time and its fields with their expiry times. */
function contents(server: InProcess): string[] {
  const lines: string[] = [];
  for (const db of [0, 1]) {
    server.run('SELECT', db);
    for (const name of ['g', 'h']) {
      const pairs = server
        .run('HGETALL', name)
        .split('\r\n')
        .filter((_, i) => i > 0 && i % 2 === 0);
      const shown: string[] = [];
      for (let i = 0; i + 1 < pairs.length; i += 2) {
        shown.push(
          `${pairs[i]}=${pairs[i + 1]}@${server.run('HPEXPIRETIME', name, 'FIELDS', 1, pairs[i]).split(':')[1].trim()}`,
        );
      }
      lines.push(`${db} ${name} ${server.run('PEXPIRETIME', name).trim()} ${shown.sort().join(' ')}`);
    }
  }
  return lines;
}

test('the journal of random commands replays to the same state with the clock at zero', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 50, size: 'max' }), (steps) => {
      const server = new InProcess({ databases: 2, arenaBytes: 2 ** 26 });
      const ks = server.access.spaces[0];
      const tick = upkeepOf(server);
      for (const words of steps) {
        if (words[0] === '(time)') server.nowMs += Number(words[1]);
        else if (words[0] === '(upkeep)') tick();
        else expect(server.run(...words), words.join(' ')).not.toContain('internal error');
        for (const db of [0, 1]) ks.fieldExpiries.check(db);
      }
      tick();
      const copy = new InProcess({ databases: 2, arenaBytes: 2 ** 26 });
      copy.nowMs = 0;
      for (const line of server.effects()) {
        const [, db, ...words] = line.split(' ');
        if (words[0] !== 'RESTORE') copy.run('SELECT', db);
        copy.run(...words);
      }
      expect(contents(copy)).toEqual(contents(server));
      for (const db of [0, 1]) server.run('SELECT', db) && server.run('FLUSHDB');
      while (ks.freeDropped(100));
      expect(ks.arena.liveBytes()).toBe(0);
    }),
    { numRuns: 250 },
  );
});
