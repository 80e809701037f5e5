/** The most deeply nested inputs fit into the stack that `checkStack` guarantees. */
import { expect, test } from 'vitest';
import { OPERATION_STACK_BYTES } from '../../../native-free-shm/stack-check.ts';
import { writeResult } from '../../../src/engine/scripting/script-results.ts';
import { LuaTable } from '../../../src/lua/runtime/table.ts';
import { ReplyWriter } from '../../../src/resp/reply-writer.ts';
import { withStackLeft } from '../../support/stack-left.ts';
import { InProcess } from './in-process.ts';

const nested = (open: string, inner: string, close: string, depth: number): string =>
  open.repeat(depth) + inner + close.repeat(depth);

const ARRAY = nested('[', '"a"', ']', 126);
const OBJECT = nested('{"a":', '1', `,"b":"${'x'.repeat(9000)}"}`, 126);
/** Returns a path that selects the string in ARRAY if `condition` holds in the 32nd nested filter. */
const deepPath = (condition: string): string =>
  `$${'[0:1]'.repeat(125)}${nested('[9,?@.x||$&&!@.x==$', `[?${condition}]`, ']', 31)}`;

test.each([
  ['a regular expression', `"a"=~"${nested('(|a', '', ')*', 204)}"`],
  ['a comparison', '$==$'],
])('FT.DROPINDEX DD indexes a document whose path ends in %s', (_, condition) => {
  const server = new InProcess({ shards: 1 });
  server.run('FT.CREATE', 'i', 'ON', 'JSON', 'SCHEMA', deepPath(condition), 'AS', 't', 'TAG');
  server.run('JSON.SET', 'j', '$', ARRAY);
  server.run('MULTI');
  server.run('FT.DROPINDEX', 'i', 'DD');
  expect(withStackLeft(OPERATION_STACK_BYTES, () => server.run('EXEC'))).toBe('*1\r\n+OK\r\n');
  expect(server.run('EXISTS', 'j')).toBe(':0\r\n');
});

test.each([
  ['JSON.MERGE', 'j', '$', OBJECT.replace('1', '2')],
  ['JSON.DEL', 'j', '$..b'],
  ['COPY', 'j', 'copy'],
  ['FT.SEARCH', 'i', nested('(aa|bb ', 'cc', ')', 126)],
  ['FT.AGGREGATE', 'i', '*', 'LOAD', '1', 'n', 'APPLY', `${'@n+'.repeat(1000)}@n`, 'AS', 'x'],
])('%s', (...words) => {
  const [server, reference] = [new InProcess({ shards: 1 }), new InProcess({ shards: 1 })];
  for (const one of [server, reference]) {
    one.run('FT.CREATE', 'i', 'SCHEMA', 't', 'TEXT', 'n', 'NUMERIC');
    one.run('HSET', 'h', 't', 'aa bb cc', 'n', '1');
    one.run('JSON.SET', 'j', '$', OBJECT);
  }
  const reply = withStackLeft(OPERATION_STACK_BYTES, () => server.run(...words));
  expect(reply).not.toMatch(/^-/);
  expect(reply).toBe(reference.run(...words));
});

test('the result of a script', () => {
  let table = new LuaTable();
  for (let i = 0; i < 999; i++) {
    const outer = new LuaTable();
    outer.set(1, table);
    table = outer;
  }
  const reply = new ReplyWriter();
  withStackLeft(OPERATION_STACK_BYTES, () => writeResult(table, reply, 2));
  expect(reply.buf.toString('latin1', 0, reply.pos)).toBe(`${'*1\r\n'.repeat(999)}*0\r\n`);
});
