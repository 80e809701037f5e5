/** Checks that the end of a reply is found correctly for every reply that ReplyWriter can produce. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { replyEnd } from '../../../src/resp/reply-end.ts';
import { ReplyWriter } from '../../../src/resp/reply-writer.ts';

type Write = (reply: ReplyWriter) => void;

const bytes = fc.uint8Array({ maxLength: 20 }).map((array) => Buffer.from(array));
const leaf: fc.Arbitrary<Write> = fc.oneof(
  bytes.map(
    (value): Write =>
      (reply) =>
        reply.bulk(value, 0, value.length),
  ),
  fc.string().map(
    (text): Write =>
      (reply) =>
        reply.error(`ERR ${text}`),
  ),
  fc.integer().map(
    (n): Write =>
      (reply) =>
        reply.integer(n),
  ),
  fc.double({ noNaN: true }).map(
    (x): Write =>
      (reply) =>
        reply.double(x),
  ),
  fc.constantFrom<Write>(
    (reply) => reply.null(),
    (reply) => reply.nullArray(),
    (reply) => reply.boolean(true),
    (reply) => reply.verbatim('text', 'txt'),
    (reply) => reply.simple('-1'),
  ),
);
const { any } = fc.letrec<{ any: Write }>((tie) => ({
  any: fc.oneof(
    { maxDepth: 4 },
    leaf,
    fc.array(tie('any')).map(
      (parts): Write =>
        (reply) => {
          reply.array(parts.length);
          for (const part of parts) part(reply);
        },
    ),
    fc.array(fc.tuple(leaf, tie('any'))).map(
      (pairs): Write =>
        (reply) => {
          reply.map(pairs.length);
          for (const part of pairs.flat()) part(reply);
        },
    ),
    fc.tuple(leaf, leaf, tie('any')).map(
      (parts): Write =>
        (reply) => {
          if (reply.resp === 3) reply.attribute(1);
          else reply.array(3);
          for (const part of parts) part(reply);
        },
    ),
  ),
}));

test('the end of each of several replies is found, RESP2 and RESP3', async () => {
  await fc.assert(
    fc.property(fc.array(any), fc.constantFrom(2 as const, 3 as const), (writes, resp) => {
      const reply = new ReplyWriter();
      reply.resp = resp;
      const ends = writes.map((write) => {
        write(reply);
        return reply.pos;
      });
      let pos = 0;
      expect(ends.map(() => (pos = replyEnd(reply.buf, pos)))).toEqual(ends);
    }),
  );
});
