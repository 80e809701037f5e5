/**
 * Tests numbers wider than 32 bits in scripts. Each row contains a Lua expression and the reply of Redis 7.0, which any
 * script engine must match.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { describeWith } from '../support/describe-with.ts';
import type { RespClient } from '../support/resp-client.ts';
import { type ServerCommand, STOCK, serverUnderTest } from '../support/server-command.ts';
import { ServerGroup } from '../support/server-process.ts';

type Row = readonly [script: string, answer: string | number | readonly (string | number)[]];

const HEX = `local function hex(s) return (s:gsub('.', function(c) return ('%02x'):format(c:byte()) end)) end`;

const FORMAT: Row[] = [
  ["string.format('%d', 1702900000123)", '1702900000123'],
  ["('%d'):format(-1702900000123)", '-1702900000123'],
  ["string.format('%i %u', 2^53, 2^40)", '9007199254740992 1099511627776'],
  ["string.format('%d', '1702900000123')", '1702900000123'],
  ["string.format('job:%s:%d:%x', 'a', 1702900000123, 2^41)", 'job:a:1702900000123:20000000000'],
  ["string.format('%x %X %o', 1702900000123, 1702900000123, 1702900000123)", '18c7cbfe57b 18C7CBFE57B 30617457762573'],
  [
    "string.format('%u %x %X %o', -1, -1, -255, -1)",
    '18446744073709551615 ffffffffffffffff FFFFFFFFFFFFFF01 1777777777777777777777',
  ],
  ["string.format('%08x', bit.bxor(0x7fffffff, 0xffffffff))", 'ffffffff80000000'],
  ["string.format('%d %d %u %x', 2^31, 2^32, 2^32, 2^32)", '2147483648 4294967296 4294967296 100000000'],
  ["string.format('%d %d %x', -2^31 - 1, -2^63, 2^62)", '-2147483649 -9223372036854775808 4000000000000000'],
  ["string.format('%d %d %x', 3.99, -3.99, -3.99)", '3 -3 fffffffffffffffd'],
  [
    "string.format('%5.3d|%-20d|%020d|%+d|% d|%.20d', 2^40, 2^40, 2^40, 2^40, 2^40, 2^40)",
    '1099511627776|1099511627776       |00000001099511627776|+1099511627776| 1099511627776|00000001099511627776',
  ],
  [
    "string.format('%5.3d|%-20d|%020d|%+d|% d|%.20d', -7, -7, -7, -7, -7, -7)",
    ' -007|-7                  |-0000000000000000007|-7|-7|-00000000000000000007',
  ],
  [
    "string.format('%#x|%#o|%-#20x|%#020x|%25.20X|', 2^40, 2^40, 2^40, 2^40, 2^40)",
    '0x10000000000|020000000000000|0x10000000000       |0x000000010000000000|     00000000010000000000|',
  ],
  ["string.format('%d%%%d%c', 2^40, 2^41, 65)", '1099511627776%2199023255552A'],
  [
    "string.format('%.0d|%.0x|%99d', 0, 0, 2^40)",
    '||                                                                                      1099511627776',
  ],
  ["string.format('%s %s %.17g', 2^53, 1702900000123, 2^53)", '9.007199254741e+15 1702900000123 9007199254740992'],
];

const TONUMBER: Row[] = [
  ["tonumber('ffffffffff', 16)", 1099511627775],
  ["tonumber('0xFFFFFFFFFF', 16)", 1099511627775],
  ["tonumber('zzzzzzzz', 36)", 2821109907455],
  ["tonumber('11111111111111111111111111111111111111111', 2)", 2199023255551],
  ["tonumber(' +7777777777777 ', 8)", 549755813887],
  ["tostring(tonumber('ffffffffffffffff', 16) == 2^64)", 'true'],
  ["tostring(tonumber('1fffffffffffffff', 16) == 2^61)", 'true'],
  ["tostring(tonumber('10000000000000000', 16) == 2^64)", 'true'],
  ["tostring(tonumber('-1', 16) == 2^64)", 'true'],
  ["tostring(tonumber('-ffffffffff', 16) == 2^64 - 2^40)", 'true'],
  ['tonumber(1702900000123, 16)', 404796372680995],
  ["tostring(tonumber('1x', 16))", 'nil'],
  ["tostring(tonumber('0x', 16))", 'nil'],
  ["tostring(tonumber('', 16))", 'nil'],
  ["tonumber('1702900000123')", 1702900000123],
  ["tonumber('1702900000123', 10)", 1702900000123],
  ["tonumber('0xffffffffff')", 1099511627775],
  ['tostring(tonumber(nil))', 'nil'],
  ["tostring(tonumber('zz', 35))", 'nil'],
];

const STRUCT: Row[] = [
  ["hex(struct.pack('>I6', 1702900000123))", '018c7cbfe57b'],
  ["hex(struct.pack('<I6>i5', 2^47 + 1, -2))", '010000000080fffffffffe'],
  ["hex(struct.pack('<I7>I7', 2^52 + 5, 2^52 + 5))", '0500000000001010000000000005'],
  ["hex(struct.pack('l>L', -2^40, 2^53))", '0000000000ffffff0020000000000000'],
  ["hex(struct.pack('<I12>I12', 2^40, 2^40))", '000000000001000000000000000000000000010000000000'],
  ["hex(struct.pack('>I4i4', 1702900000123, -2^33 - 5))", '7cbfe57bfffffffb'],
  ["hex(struct.pack('>HhBb', 2^32 + 5, 2^33 + 6, 2^34 + 7, -2^35 - 1))", '0005000607ff'],
  ["hex(struct.pack('>I6c0', 3, 'abc'))", '000000000003616263'],
  ["{struct.unpack('>I6<i5', '\\1\\2\\3\\4\\5\\6\\1\\2\\3\\4\\255')}", [1108152157446, -4227661311, 12]],
  ["{struct.unpack('>i6I6', ('\\255'):rep(12))}", [-1, 281474976710655, 13]],
  ["{struct.unpack('>I6c0b', '\\0\\0\\0\\0\\0\\3abc\\7')}", ['abc', 7, 11]],
  ["{struct.unpack('>I6', ('a'):rep(20), 5)}", [107070873493857, 11]],
  ["{struct.size('I6'), struct.size('i5l')}", [6, 13]],
];

const LIBRARIES: Row[] = [
  [
    'math.randomseed(1702900000123) local a = math.random(1e9) math.randomseed(1702900000124) return tostring(a == math.random(1e9))',
    'false',
  ],
  [
    'math.randomseed(2^40 + 7) local a = math.random(1e9) math.randomseed(7) return tostring(a == math.random(1e9))',
    'true',
  ],
  ["tostring(1702900000123) .. ' ' .. tostring(2^53)", '1702900000123 9.007199254741e+15'],
  ["'id:' .. 1702900000123", 'id:1702900000123'],
  ['cjson.encode({1702900000123, 2^53})', '[1702900000123,9.007199254741e+15]'],
  ["string.format('%.17g', cjson.decode('[9007199254740993]')[1])", '9007199254740992'],
  ['hex(cmsgpack.pack(1702900000123, -2^40, 2^53))', 'cf0000018c7cbfe57bd3ffffff0000000000cf0020000000000000'],
  ['{cmsgpack.unpack(cmsgpack.pack(1702900000123, -2^40, 2^52))}', [1702900000123, -1099511627776, 4503599627370496]],
  [
    '{bit.band(2^40 + 5, 0xff), bit.tobit(2^32 + 5), bit.lshift(1, 31), bit.rshift(-1, 1)}',
    [5, 5, -2147483648, 2147483647],
  ],
  ['bit.tohex(2^32 + 255)', '000000ff'],
  ["('abcdef'):sub(2, 2^40)", 'bcdef'],
  ["{('abc'):byte(1, 2^40)}", [97, 98, 99]],
  ["table.concat({2^40, 2^53}, ',')", '1099511627776,9.007199254741e+15'],
  ['1702900000123 % 1000', 123],
];

const CALLS: Row[] = [
  ["redis.call('ECHO', 1702900000123)", '1702900000123'],
  ["redis.call('ECHO', 2^53)", '9007199254740992'],
  ["redis.call('INCRBY', 'n', 1702900000123)", 1702900000123],
  [
    "redis.call('SET', 'm', '9007199254740993') return string.format('%.17g', redis.call('INCRBY', 'm', 0))",
    '9007199254740992',
  ],
  ["redis.call('ZADD', 'z', 1702900000123, 'a') return redis.call('ZSCORE', 'z', 'a')", '1702900000123'],
  ["redis.call('SET', 'o', 2^60) return redis.call('GET', 'o') + 0 == 2^60", 1],
];

function compare(command: ServerCommand): void {
  const servers = new ServerGroup();
  let client: RespClient;
  beforeAll(async () => {
    const server = await servers.start({ command });
    client = await server.connect();
  });
  afterAll(() => servers.removeAll());

  test.each([...FORMAT, ...TONUMBER, ...STRUCT, ...LIBRARIES, ...CALLS])('%s', async (expression, answer) => {
    const script = expression.includes(' return ') ? expression : `return ${expression}`;
    expect(await client.call('EVAL', `${HEX} ${script}`, 0)).toEqual(answer);
  });
}

describe('scripts handle numbers beyond 32 bits', () => compare(serverUnderTest()));
describeWith(['redis-server'], 'Redis gives the same replies', () => compare(STOCK));
