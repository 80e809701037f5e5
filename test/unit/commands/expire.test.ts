import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { InProcess } from './in-process.ts';
import { peek, put } from './seed-keys.ts';

const NOT_INTEGER = '-ERR value is not an integer or out of range\r\n';
const invalid = (name: string): string => `-ERR invalid expire time in '${name}' command\r\n`;

describe('EXPIRE and its variants', () => {
  it('set an absolute expiry time and journal it as PEXPIREAT', () => {
    const server = new InProcess();
    const now = server.nowMs;
    put(server, 'k', 'v');
    const cases: [string, number, number][] = [
      ['EXPIRE', 100, now + 100_000],
      ['pexpire', 250, now + 250],
      ['EXPIREAT', now / 1000 + 7, now + 7000],
      ['PEXPIREAT', now + 9, now + 9],
    ];
    for (const [command, given, expiry] of cases) {
      expect(server.run(command, 'k', given)).toBe(':1\r\n');
      expect(peek(server, 'k')).toEqual(['v', expiry]);
      expect(server.effects()).toEqual([`0 0 PEXPIREAT k ${expiry}`]);
    }
    expect(server.run('EXPIRE', 'nokey', 100)).toBe(':0\r\n');
    expect(server.effects()).toEqual([]);
  });

  it('an expiry time that is not in the future deletes the key', () => {
    const server = new InProcess({ shards: 2 });
    for (const [command, given] of [
      ['EXPIRE', -1],
      ['EXPIRE', 0],
      ['PEXPIRE', '-9223372036854775808'],
      ['EXPIREAT', 1],
      ['PEXPIREAT', server.nowMs],
    ] as const) {
      put(server, 'k', 'v', server.nowMs + 5);
      expect(server.run(command, 'k', given)).toBe(':1\r\n');
      expect(peek(server, 'k')).toBeNull();
      expect(server.effects().map((line) => line.slice(4))).toEqual(['DEL k']);
    }
    expect(server.run('DBSIZE')).toBe(':0\r\n');
  });

  it('reject invalid times', () => {
    const server = new InProcess();
    put(server, 'k', 'v');
    expect(server.run('EXPIRE', 'k', '')).toBe(NOT_INTEGER);
    expect(server.run('EXPIRE', 'k', '1.5')).toBe(NOT_INTEGER);
    expect(server.run('EXPIRE', 'k', '9223372036854775808')).toBe(NOT_INTEGER);
    expect(server.run('EXPIRE', 'k', '9223372036854775807')).toBe(invalid('expire'));
    expect(server.run('EXPIRE', 'k', '-9223372036854775808')).toBe(invalid('expire'));
    expect(server.run('EXPIRE', 'k', '-9999999999999999')).toBe(invalid('expire'));
    expect(server.run('PEXPIRE', 'k', '9223372036854770000')).toBe(invalid('pexpire'));
    expect(server.run('EXPIREAT', 'k', '9223372036854776')).toBe(invalid('expireat'));
    expect(server.run('PEXPIRE', 'k', '-9223372036854775809')).toBe(NOT_INTEGER);
    expect(server.run('EXPIRE', 'k')).toBe("-ERR wrong number of arguments for 'expire' command\r\n");
    expect(peek(server, 'k')).toEqual(['v', -1]);
    for (const [command, given] of [
      ['PEXPIREAT', '9223372036854770000'],
      ['PEXPIREAT', Number.MAX_SAFE_INTEGER],
      ['EXPIREAT', '9223372036854775'],
      ['EXPIRE', '9223370000000000'],
    ] as const) {
      expect(server.run(command, 'k', given)).toBe(':1\r\n');
      expect(server.run('PEXPIRETIME', 'k')).toBe(`:${Number.MAX_SAFE_INTEGER}\r\n`);
    }
  });

  it('reject conflicting conditions', () => {
    const server = new InProcess();
    const nx = '-ERR NX and XX, GT or LT options at the same time are not compatible\r\n';
    expect(server.run('EXPIRE', 'k', 1, 'NX', 'XX')).toBe(nx);
    expect(server.run('EXPIRE', 'k', 1, 'gt', 'nx')).toBe(nx);
    expect(server.run('EXPIRE', 'k', 1, 'LT', 'NX')).toBe(nx);
    expect(server.run('EXPIRE', 'k', 1, 'LT', 'GT')).toBe(
      '-ERR GT and LT options at the same time are not compatible\r\n',
    );
    expect(server.run('EXPIRE', 'k', 1, 'AB')).toBe('-ERR Unsupported option AB\r\n');
    expect(server.run('EXPIRE', 'k', 1, 'AB', 'XX')).toBe('-ERR Unsupported option AB\r\n');
    expect(server.run('EXPIRE', 'k', 'x', 'XX')).toBe(NOT_INTEGER);
    expect(server.run('EXPIRE', 'k', 1, 'XX', 'GT')).toBe(':0\r\n');
  });

  it('apply NX, XX, GT and LT like a reference model', async () => {
    const expiry = fc.integer({ min: 1, max: 20 });
    await fc.assert(
      fc.property(
        fc.option(expiry, { nil: null }),
        expiry,
        fc.constantFrom([], ['NX'], ['XX'], ['GT'], ['LT'], ['XX', 'GT'], ['XX', 'LT']),
        (present, wanted, conditions) => {
          const server = shared;
          const now = server.nowMs;
          put(server, 'k', 'v', present === null ? -1 : now + present);
          const old = present ?? Number.POSITIVE_INFINITY;
          const allowed = conditions.every(
            (one) => ({ NX: present === null, XX: present !== null, GT: wanted > old, LT: wanted < old })[one] ?? false,
          );
          expect(server.run('PEXPIREAT', 'k', now + wanted, ...conditions)).toBe(allowed ? ':1\r\n' : ':0\r\n');
          const after = allowed ? now + wanted : present === null ? -1 : now + present;
          expect(peek(server, 'k')?.[1]).toBe(after);
        },
      ),
    );
  });
  const shared = new InProcess();
});

describe('TTL and its variants', () => {
  it('report the remaining time or the expiry time', () => {
    const server = new InProcess();
    const now = server.nowMs;
    put(server, 'k', 'v', now + 1500);
    put(server, 'forever', 'v');
    expect(server.run('TTL', 'k')).toBe(':2\r\n');
    expect(server.run('PTTL', 'k')).toBe(':1500\r\n');
    expect(server.run('EXPIRETIME', 'k')).toBe(`:${Math.floor((now + 2000) / 1000)}\r\n`);
    expect(server.run('PEXPIRETIME', 'k')).toBe(`:${now + 1500}\r\n`);
    for (const command of ['TTL', 'PTTL', 'EXPIRETIME', 'PEXPIRETIME']) {
      expect(server.run(command, 'forever')).toBe(':-1\r\n');
      expect(server.run(command, 'nokey')).toBe(':-2\r\n');
    }
    server.nowMs = now + 1001;
    expect(server.run('TTL', 'k')).toBe(':0\r\n');
    server.nowMs = now + 1500;
    expect(server.run('PTTL', 'k')).toBe(':-2\r\n');
    expect(server.effects()).toEqual(['0 0 DEL k']);
  });

  it('PERSIST removes the expiry', () => {
    const server = new InProcess({ shards: 3 });
    put(server, 'k', 'v', server.nowMs + 1500);
    expect(server.run('PERSIST', 'k')).toBe(':1\r\n');
    expect(server.effects().map((line) => line.slice(4))).toEqual(['PERSIST k']);
    expect(server.run('PERSIST', 'k')).toBe(':0\r\n');
    expect(server.run('PERSIST', 'nokey')).toBe(':0\r\n');
    expect(peek(server, 'k')).toEqual(['v', -1]);
    expect(server.effects()).toEqual([]);
  });
});

describe('an expiry time in the past updates the INFO expiry counters as in Redis 8.8', () => {
  it.each([
    ['SET k v PXAT 1', 1, 0],
    ['SET new v EXAT 1', 1, 0],
    ['SET k v NX PXAT 1', 0, 0],
    ['MSETEX 2 a v b v PXAT 1', 2, 0],
    ['INCREX k PXAT 1', 1, 0],
    ['RESTORE new 1 <payload> ABSTTL', 1, 0],
    ['PEXPIREAT k 1', 0, 0],
    ['GETEX k PXAT 1', 0, 0],
    ['HPEXPIREAT h 1 FIELDS 2 f absent', 0, 1],
    ['HGETEX h PXAT 1 FIELDS 2 f absent', 0, 1],
    ['HSETEX h PXAT 1 FIELDS 2 f v absent v', 0, 2],
    ['HSETEX new PXAT 1 FIELDS 2 f v g v', 0, 2],
  ])('%s', (line, keys, fields) => {
    const server = new InProcess();
    server.run('SET', 'k', 1);
    server.run('HSET', 'h', 'f', 1, 'g', 2);
    const payload = Buffer.from(server.run('DUMP', 'k').replace(/^\$\d+\r\n|\r\n$/g, ''), 'latin1');
    expect(server.run(...line.split(' ').map((word) => (word === '<payload>' ? payload : word)))).not.toMatch(/^-/);
    const info = server.run('INFO', 'stats');
    expect(info).toContain(`expired_keys:${keys}\r`);
    expect(info).toContain(`expired_subkeys:${fields}\r`);
  });
});
