/**
 * Tests the replies and journal records of the JSON commands. The expected replies come from RedisJSON's documentation
 * and from the tests of its client libraries.
 */
import { expect, test, vi } from 'vitest';
import { createDocument } from '../../../../src/features/json/commands/set-documents.ts';
import { parsePath } from '../../../../src/features/json/path/parse-path.ts';
import { allMatches } from '../../../../src/features/json/path/select-values.ts';
import { JsonValue } from '../../../../src/features/json/store/json-value.ts';
import { openDocument } from '../../../../src/features/json/stored-documents.ts';
import { bytesOf } from '../../../../src/features/json/text/compact-text.ts';
import { JsonServer } from './json-server.ts';

const DOCUMENT = '{"a":[1,2.0,"x"],"o":{"a":true,"s":"é\\n"},"n":9007199254740993,"2":null}';
const NO_KEY = "-ERR could not perform this operation on a key that doesn't exist";

/** A command on DOCUMENT in key `k`, its reply in RESP2, and its reply in RESP3 if that differs. */
const REPLIES: [string, unknown, unknown?][] = [
  ['GET k', DOCUMENT],
  ['GET k $', `[${DOCUMENT}]`],
  ['GET k a[1]', '2.0'],
  ['GET k $..a', '[[1,2.0,"x"],true]'],
  ['GET k .n o.a', '{".n":9007199254740993,"o.a":true}'],
  ['GET k .n $.none', '{".n":[9007199254740993],"$.none":[]}'],
  ['GET k INDENT _ NEWLINE | SPACE + NOESCAPE $.o', '[|_{|__"a":+true,|__"s":+"é\\n"|_}|]'],
  ['GET k $.a[?(@=~"(?i)^X$")]', '["x"]'],
  ['GET k $[?(@>9007199254740992)]', '[9007199254740993]'],
  ['GET k $.a[?(@=~"(")]', expect.stringMatching(/^-ERR error parsing regexp/)],
  ['GET k .none', "-ERR Path '$.none' does not exist"],
  ['GET k FORMAT STRING $.n', '[9007199254740993]'],
  ['GET k $.n format EXPAND', '-ERR FORMAT EXPAND is not supported'],
  ['GET k FORMAT XML', '-ERR wrong reply format'],
  ['GET k FORMAT', '-ERR wrong reply format'],
  ['GET k $[', '-ERR JSON Path error: expected a selector at position 3'],
  ['GET none', null],
  ['GET string', expect.stringMatching(/^-WRONGTYPE/)],
  ['MGET k none string $.n', ['[9007199254740993]', null, null]],
  ['MGET k .none', [null]],
  ['SET k $ 1 NX', null],
  ['SET none $ 1 XX', null],
  ['SET k .n 1 NX', null],
  ['SET k .none 1 XX', null],
  ['SET k $.x.y 1', null],
  ['SET k $ 1 NX XX', '-ERR syntax error'],
  ['SET k $ 1 FPHA FP16 NX', null],
  ['SET k $ 1 FPHA FP8', '-ERR invalid FPHA type'],
  ['SET k $ 1 FPHA', "-ERR wrong number of arguments for 'json.set' command"],
  ['SET k $ [65520] FPHA FP16', '-ERR value out of range for F16'],
  ['SET k $ [1,]', '-ERR expected value at line 1 column 4'],
  ['SET k $.*.x 1', '-ERR wrong static path'],
  ['SET k $.a[3] 1', '-ERR array index out of range'],
  ['SET none $.a 1', '-ERR new objects must be created at the root'],
  ['DEL k $..a', 2],
  ['DEL k $..*', 4],
  ['FORGET k', 1],
  ['DEL none', 0],
  ['CLEAR k $.*', 3],
  ['CLEAR none', NO_KEY],
  ['TYPE k', 'object', ['object']],
  ['TYPE k $.a[*]', ['integer', 'number', 'string'], [['integer', 'number', 'string']]],
  ['TYPE none', null, [null]],
  ['NUMINCRBY k $.a[*] 2', '[3,4.0,null]', [3, 4, null]],
  ['NUMMULTBY k .a[0] 1.5', '1.5', [1.5]],
  ['NUMMULTBY k .n 1e308', '-ERR result is not a number'],
  ['NUMMULTBY k .n 1024', '-ERR numeric overflow'],
  ['NUMPOWBY k .n 0', '1', [1]],
  ['NUMPOWBY k .n 2', '-ERR numeric overflow'],
  ['NUMPOWBY k .n 4294967295', '-ERR numeric overflow'],
  ['NUMPOWBY k .n -1', '-ERR numeric overflow'],
  ['NUMPOWBY k .n 1e3', '-ERR result is not a number'],
  ['NUMINCRBY k .o 1', "-ERR Path '$.o' does not exist or does not contains a number"],
  ['TOGGLE k $..a', [null, 0]],
  ['TOGGLE k .o.a', 'false'],
  ['STRLEN k $.o.*', [null, 3]],
  ['STRLEN k .n', '-WRONGTYPE wrong type of path value - expected string but found integer'],
  ['STRLEN none', null],
  ['STRLEN none $', NO_KEY],
  ['STRAPPEND k .o.s "ab"', 5],
  ['STRAPPEND k "ab"', "-ERR Path '.' does not exist or not a string"],
  ['ARRLEN k $..a', [3, null]],
  ['ARRAPPEND k ..a 1 2', 5],
  ['ARRINSERT k $.a -1 1', [4]],
  ['ARRINSERT k $.a 4 1', '-ERR index out of bounds'],
  ['ARRINDEX k $..a "x"', [2, null]],
  ['ARRINDEX k .a "x" 0 -1', -1],
  ['ARRINDEX k .a 2', -1],
  ['ARRPOP k $..a', ['"x"', null]],
  ['ARRPOP k .a -99', '1'],
  ['ARRPOP k FORMAT STRINGS .a 0', '1'],
  ['ARRPOP k FORMAT EXPAND1 .a', '-ERR FORMAT EXPAND1 is not supported'],
  ['ARRTRIM k .a 1 99', 2],
  ['ARRTRIM k .a x 1', '-ERR value is not an integer or out of range'],
  ['OBJKEYS k', ['a', 'o', 'n', '2']],
  ['OBJLEN k $.*', [null, 2, null, null]],
  ['OBJLEN k .none', null],
  ['RESP k $.a', [['[', 1, '2.0', 'x']], [['[', 1, 2, 'x']]],
  ['DEBUG MEMORY k $.n', [16]],
  ['DEBUG MEMORY none', 0],
];

test.each([
  [2, undefined],
  [3, 8],
])('each command gives the expected reply in RESP%i, with pieces of %s bytes', (resp, pieceBytes) => {
  const server = new JsonServer(pieceBytes);
  server.call('HELLO', resp);
  server.call('SET', 'string', 1);
  for (const [line, resp2, resp3 = resp2] of REPLIES) {
    server.call('JSON.SET', 'k', '$', DOCUMENT);
    expect(server.call(...`JSON.${line}`.split(' ')), line).toEqual(resp === 2 ? resp2 : resp3);
  }
});

test('text becomes compact, integers stay exact, and the key keeps its expiry time', () => {
  const server = new JsonServer();
  server.call('JSON.SET', 'k', '$', '0');
  server.call('EXPIRE', 'k', 100);
  server.call(
    'JSON.SET',
    'k',
    '.',
    ' { "a" : 1, "b": "\\u00e9\\/\\u000A", "\\u0061" : 9223372036854775806, "c": 1.50 } ',
  );
  expect(server.call('JSON.GET', 'k')).toBe('{"a":9223372036854775806,"b":"é/\\n","c":1.50}');
  expect(server.call('JSON.NUMINCRBY', 'k', 'a', 1)).toBe('9223372036854775807');
  expect(server.call('JSON.NUMINCRBY', 'k', 'a', 1)).toBe('-ERR numeric overflow');
  expect(server.call('JSON.NUMINCRBY', 'k', 'a', '1.0')).toBe('9.223372036854776e18');
  expect(server.call('TTL', 'k')).toBe(100);
});

test.each([
  ['{"a":1}', '$.a', null],
  ['[1,[2]]', '$..*', null],
  ['[1]', '[0]', null],
  ['{"a":1,"b":2}', '$["a","a"]', '{"b":2}'],
  ['{"a":{"b":1}}', '$.a.b', '{"a":{}}'],
  ['{}', '$.*', '{}'],
])('JSON.DEL deletes the key if it empties the document: %s without %s is %s', (document, path, rest) => {
  const server = new JsonServer();
  const replay = new JsonServer(8, { replays: true });
  server.call('JSON.SET', 'k', '$', document);
  server.call('JSON.DEL', 'k', path);
  for (const { words } of server.records()) replay.run(...words);
  expect([server.call('JSON.GET', 'k'), replay.call('JSON.GET', 'k')]).toEqual([rest, rest]);
});

test('records of earlier versions replay with their original semantics', () => {
  const replay = new JsonServer(undefined, { replays: true });
  replay.call('JSON.SET', 'k', '$', '{"a":1}');
  replay.call('JSON.DEL', 'k', '$.a');
  replay.call('JSON.SET', 'k', '$.n', '9223372036854775807');
  replay.call('JSON.NUMINCRBY', 'k', '$.n', 1);
  expect(replay.call('JSON.GET', 'k')).toBe('{"n":9.223372036854776e18}');
});

test('FPHA rounds the arrays that have only numbers, and no record has an option that earlier versions lack', () => {
  const server = new JsonServer();
  const rounded = '{"v":[[1.0,4000.0],[0.1235,-2048.0]],"mixed":[0.12345678,"[1]"],"n":0.12345678,"none":[]}';
  const given = '{"v":[[1,4e3],[0.12345678,-2049]],"mixed":[0.12345678,"[1]"],"n":0.12345678,"none":[]}';
  server.call('JSON.SET', 'k', '$', given, 'FPHA', 'fp16');
  expect(server.call('JSON.GET', 'k')).toBe(rounded);
  server.call('JSON.SET', 'k', '$.v', '[0.123456789]', 'FPHA', 'FP32', 'XX');
  server.call('JSON.ARRPOP', 'k', 'FORMAT', 'STRINGS', '$.v', 0);
  expect(server.effects()).toEqual([
    `0 0 JSON.SET k $ ${rounded}`,
    '0 0 JSON.SET k $.v [0.12345679] XX',
    '0 0 JSON.ARRPOP k $.v 0',
  ]);
  const long = (number: string): string => `[${new Array(20_000).fill(number)}]`;
  expect(server.call('JSON.SET', 'k', '$', long('0.12345678'), 'FPHA', 'BF16')).toBe('OK');
  expect([server.call('JSON.GET', 'k'), server.effects()]).toEqual([
    long('0.1235'),
    [`0 0 JSON.SET k $ ${long('0.1235')}`],
  ]);
});

test('SCAN, OBJECT, DUMP, MODULE LIST, ACL CAT and COMMAND LIST report the JSON type and module', () => {
  const server = new JsonServer();
  server.call('JSON.SET', 'k', '$', '[1]');
  server.call('SET', 'string', 1);
  expect(server.call('SCAN', 0, 'TYPE', 'rejson-rl')).toEqual(['0', ['k']]);
  expect(server.call('OBJECT', 'ENCODING', 'k')).toBe('raw');
  expect(server.call('MODULE', 'LIST')).toContainEqual(['name', 'ReJSON', 'ver', 20800, 'path', '', 'args', []]);
  expect(server.call('ACL', 'CAT', 'json')).toContain('json.set');
  expect(server.call('COMMAND', 'LIST', 'FILTERBY', 'MODULE', 'ReJSON')).toContain('json.debug|memory');
  // The bytes are the RDB type, the module type id of ReJSON-RL with encoding version 3, a string field, and the EOF
  // opcode.
  const value = Buffer.from('078145e25238df912c0305035b315d00', 'hex').toString('latin1');
  expect(server.run('DUMP', 'k')).toContain(`\r\n${value}`);
});

test('JSON.MSET makes all changes or none, and each record concerns one shard', () => {
  const server = new JsonServer(8, { shards: 2 });
  expect(server.call('JSON.MSET', '{a}', '$', '{"x":1}', '{b}', '$', '[1,2,3,4,5]', '{a}', '$.y', '2')).toBe('OK');
  expect(
    server
      .effects()
      .map((record) => record.slice(4))
      .sort(),
  ).toEqual(['JSON.MSET {a} $ {"x":1} {a} $.y 2', 'JSON.MSET {b} $ [1,2,3,4,5]']);
  const before = [server.digest(), server.liveBytes()];
  expect(server.call('JSON.MSET', '{b}', '$[0]', '0', '{a}', '$', '[1,2,3,4,5]', '{a}', '$[7]', '1')).toMatch(/^-ERR/);
  expect(server.call('JSON.MSET', '{b}', '$[0]', '0', '{a}', '$.no.z', '1')).toBe("-ERR Path '$.no.z' does not exist");
  expect([server.digest(), server.liveBytes(), server.effects()]).toEqual([...before, []]);
});

test('JSON.MSET changes nothing if following a path overflows the call stack', () => {
  const server = new JsonServer();
  server.call('JSON.SET', 'k', '$', '{"a":1}');
  const before = [server.digest(), server.liveBytes()];
  vi.spyOn(JsonValue.prototype, 'member').mockImplementationOnce(() => {
    throw new RangeError('Maximum call stack size exceeded');
  });
  expect(server.call('JSON.MSET', 'new', '$', '1', 'k', '$.a', '2')).toMatch(/^-ERR the path cannot be followed/);
  expect([server.digest(), server.liveBytes()]).toEqual(before);
});

test('a long value is stored compactly, and leaks no memory if JSON.SET refuses to store it', () => {
  const server = new JsonServer();
  const long = JSON.stringify(Array.from({ length: 20_000 }, (_, id) => ({ id })));
  expect(server.call('JSON.SET', 'k', '$', long)).toBe('OK');
  const bytes = server.liveBytes();
  expect(bytes).toBeLessThan(1.2 * long.length);
  expect(server.call('JSON.SET', 'k', '$', long, 'NX')).toBe(null);
  expect(server.call('JSON.SET', 'k', '$', `${long}]`)).toMatch(/^-ERR trailing characters/);
  expect(server.liveBytes()).toBe(bytes);
  expect(server.call('JSON.SET', 'k', '$[5]', long)).toBe('OK');
  expect(server.call('JSON.GET', 'k', '[5]')).toBe(long);
});

test('a change that finds no memory changes nothing', () => {
  const server = new JsonServer(undefined, { arenaBytes: 2 ** 25 });
  server.call('JSON.SET', 'k', '$', JSON.stringify(new Array(5000).fill(0)));
  const digest = server.digest();
  expect(server.call('JSON.SET', 'k', '$[*]', `"${'x'.repeat(6500)}"`)).toMatch(/^-OOM/);
  expect(server.digest()).toBe(digest);
});

test('a change reserves little more memory than it takes', () => {
  const server = new JsonServer(undefined, { arenaBytes: 2 ** 25, journalled: false });
  const list = JSON.stringify(new Array(3000).fill({ on: true, text: 'x'.repeat(800) }));
  expect(server.call('JSON.MSET', 'k', '$', list)).toBe('OK');
  expect(server.call('JSON.TOGGLE', 'k', '$[*].on')).toHaveLength(3000);
  expect(server.call('JSON.SET', 'k', '$[0]', list)).toBe('OK');
});

test('long values are merged, compared and filtered within the limit of work', () => {
  const server = new JsonServer(undefined, { journalled: false });
  const map = (first: number) => Array.from({ length: 20_000 }, (_, i) => `"k${first + i}":${i % 1000 ? first : null}`);
  server.call('JSON.SET', 'k', '$', `{${map(0)}}`);
  expect(server.call('JSON.MERGE', 'k', '$', `{${map(10_000)}}`)).toBe('OK');
  const merged = [...map(0).slice(0, 10_000), ...map(10_000).filter((member) => !member.endsWith('null'))];
  expect(server.call('JSON.GET', 'k')).toBe(`{${merged}}`);

  const vector = Array.from({ length: 3072 }, (_, i) => Math.sin(i));
  server.call('JSON.SET', 'k', '$', `[[${vector.with(3071, 0)}],[${vector}],{${map(1)}},{${map(0)}}]`);
  expect(server.call('JSON.ARRINDEX', 'k', '.', `[${vector}]`)).toBe(1);
  expect(server.call('JSON.ARRINDEX', 'k', '.', `{${map(0).reverse()}}`)).toBe(3);

  server.call('JSON.SET', 'k', '$', `[${'5,'.repeat(400_000)}3]`);
  expect(server.call('JSON.GET', 'k', '$[?@>=3&&@<4]')).toBe('[3]');
});

test('JSON.SET decodes Unicode escapes to their characters', () => {
  const server = new JsonServer();
  const codes = [0, 8, 0x1f, 0x22, 0x41, 0x5c, 0x7f, 0x80, 0x7ff, 0x800, 0xd7ff, 0xe000, 0xffff, 0x10000, 0x10ffff];
  const text = String.fromCodePoint(...codes);
  const escaped = text.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
  server.call('JSON.SET', 'k', '$', `"${escaped}"`);
  expect(server.call('JSON.GET', 'k')).toBe(JSON.stringify(text));
});

test('hostile documents and paths get errors', () => {
  const server = new JsonServer();
  const nested = (levels: number): string => `${'['.repeat(levels)}1${']'.repeat(levels)}`;
  expect(server.call('JSON.SET', 'k', '$', nested(100_000))).toMatch(/^-ERR recursion limit/);
  expect(server.call('JSON.SET', 'k', '$', nested(128))).toBe('OK');
  expect(server.call('JSON.ARRAPPEND', 'k', '$', nested(128))).toMatch(/^-ERR recursion limit/);
  expect(server.call('JSON.SET', 'k', '$[0][0]', nested(127))).toMatch(/^-ERR recursion limit/);
  for (const command of ['JSON.GET', 'JSON.DEL', 'JSON.RESP'])
    expect(server.call(command, 'k', '$..*..*..*..*..*')).toMatch(/^-ERR the command needs too much work/);
  server.call('JSON.SET', 'shallow', '$', nested(38));
  expect(server.call('JSON.GET', 'shallow', '$..[?$..[?$..[?$..x]]]')).toMatch(/^-ERR the command needs too much work/);
  const restarting = `$${'[0]'.repeat(100)}[?$${'[0]'.repeat(100)}]`;
  expect(server.call('JSON.MSET', 'new', '$', '1', 'k', restarting, '1')).toMatch(/more than 160 levels/);
  expect(server.call('JSON.GET', 'k', 'INDENT', ' '.repeat(1e6))).toMatch(/^-ERR the reply would be longer/);
  expect(server.call('JSON.GET', 'k', `$[?${'('.repeat(30_000)}`)).toMatch(/more than 32 levels/);
  expect(server.call('JSON.GET', 'k', `$${'.a'.repeat(30_000)}`)).toMatch(/more than 256 segments/);
  server.call('JSON.SET', 'k', '$', `["${'a'.repeat(5000)}!"]`);
  expect(server.call('JSON.GET', 'k', '$[?@=~"^(a+)+$"]')).toBe('[]');
});

test('an object with a million members is stored, queried and freed without a leak', () => {
  const server = new JsonServer();
  const members = Array.from({ length: 1_000_000 }, (_, i) => `"k${i}":${i}`);
  expect(server.call('JSON.SET', 'k', '$', `{${members.join()},"k5":true}`)).toBe('OK');
  expect(server.call('JSON.OBJLEN', 'k')).toBe(1_000_000);
  expect(server.call('JSON.GET', 'k', 'k5', 'k999999')).toBe('{"k5":true,"k999999":999999}');
  expect(server.call('JSON.GET', 'k', '$..*..*..*')).toBe('[]');
  server.call('FLUSHALL');
  expect(server.liveBytes()).toBe(0);
});

test('openDocument and allMatches select values from a document that is stored in several pieces', () => {
  const server = new JsonServer(8);
  server.call('JSON.SET', 'k', '$', DOCUMENT);
  const [ks] = server.access.spaces;
  const texts: string[] = [];
  const path = Buffer.from('$["o","n"]');
  ks.forEach(0, (entry) => {
    for (const value of allMatches(
      openDocument(ks, entry, server.parts().executor.ctx.budget),
      parsePath(path, 0, path.length).segments,
    ))
      texts.push(String(bytesOf(value.copy())));
  });
  expect(texts).toEqual(['{"a":true,"s":"é\\n"}', '9007199254740993']);
});

test('a long member name is stored without a temporary buffer, whose allocation could fail', () => {
  const text = Buffer.from(`{"${'n'.repeat(100_000)}":1,"b":[2]}`);
  const server = new JsonServer();
  const [ks] = server.access.spaces;
  const allocate = vi.spyOn(Buffer, 'allocUnsafe');
  createDocument(ks, { buf: text, start: 0, end: text.length });
  const sizes = allocate.mock.calls.map(([bytes]) => bytes);
  allocate.mockRestore();
  expect(Math.max(...sizes)).toBeLessThan(1000);
});
