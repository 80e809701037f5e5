/** RENAME looks for the compaction rules of its source, whatever the type is, before it copies a value in steps. */
import { expect, test } from 'vitest';
import { Args } from '../../../../src/resp/args.ts';
import { InProcess } from '../../commands/in-process.ts';

test('a cross-shard RENAME of a large value does not read the arguments of the previous command', () => {
  const server = new InProcess({ shards: 4 });
  server.run('SET', 'source{a}', Buffer.alloc(2 ** 20));
  // The key is as long as the source's. A replica reuses such arguments for its next, shorter input.
  const previous = Args.of('SET', 'string{a}', '1');
  const { dispatcher, session, reply } = server.parts();
  dispatcher.dispatch(session, previous);
  reply.rewind(0);
  previous.buf = Buffer.alloc(0);
  expect(server.run('RENAME', 'source{a}', 'target{b}')).toBe('+OK\r\n');
  expect(server.run('STRLEN', 'target{b}')).toBe(`:${2 ** 20}\r\n`);
});
