/**
 * Checks that random commands give the same results through an attached `Db` and through a socket. Each command
 * sequence runs once per path, on a server with a frozen clock.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import { RespClient } from '../../support/resp-client.ts';
import { ANY_COMMAND } from '../differential/command-arbitraries.ts';

const RUNS = Number(process.env['ATTACHED_RUNS'] ?? 30);
/** Excluded commands: they block, use connection state, are random, or depend on the server's history. */
const LEFT_OUT =
  /^(b[lrz]|xread|select|multi|exec|discard|(un)?watch|client|hello|reset|debug|config|wait|spop|[hsz]rand|randomkey|object|memory)/i;

const utf8 = (latin1: string): string => Buffer.from(latin1, 'latin1').toString();

function asValue(reply: Reply): unknown {
  if (reply instanceof ReplyError) return { error: utf8(reply.message) };
  if (Array.isArray(reply)) return reply.map(asValue);
  if (reply instanceof Map)
    return Object.fromEntries([...reply].map(([name, one]) => [utf8(String(name)), asValue(one)]));
  return typeof reply === 'string' ? utf8(reply) : reply;
}

test('random commands give the same results through an attached db and through a socket', async () => {
  // With `ownThread`, the program's thread accesses the server as an ordinary attached thread.
  await using server = await createServer({ ownThread: true, shards: 2 });
  await server.clock.freeze();
  const client = await RespClient.connect(server.port, 3);
  const lines = fc.array(ANY_COMMAND, { minLength: 100, maxLength: 200 });
  const run = fc.property(lines, async (all) => {
    const commands = all
      .filter(([name]) => !LEFT_OUT.test(name))
      .map((words) => words.map((word) => Buffer.from(word, 'latin1')));
    server.db.flushall();
    const results = commands.map((words) => {
      try {
        return server.db.call(words);
      } catch (error) {
        return { error: (error as Error).message };
      }
    });
    server.db.flushall();
    const replies = await client.pipeline(commands);
    for (const [i, words] of commands.entries()) expect(results[i], words.join(' ')).toEqual(asValue(replies[i]));
  });
  await fc.assert(run, { numRuns: RUNS, endOnFailure: true });
  client.close();
});
