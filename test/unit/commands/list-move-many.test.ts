/** Tests LMOVEM against a model, and replays what it journals. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { InProcess } from './in-process.ts';
import { keyInShard } from './seed-keys.ts';

const elements = (reply: string) => reply.split('\r\n').filter((_, i) => i > 0 && i % 2 === 0);

/** Returns the moved elements in destination order, and both lists after the move. */
function model(
  source: string[],
  target: string[] | null,
  fromTail: boolean,
  toTail: boolean,
  count: number,
  obo: boolean,
) {
  const from = fromTail ? source.length - count : 0;
  const moved = source.slice(from, from + count);
  if (obo && fromTail === toTail) moved.reverse();
  const rest = source.filter((_, i) => i < from || i >= from + count);
  const other = target ?? rest;
  return { moved, rest, filled: toTail ? [...other, ...moved] : [...moved, ...other] };
}

const LISTS = fc.array(fc.constantFrom('a', 'bb', '12', '-5', 'x'.repeat(100)), { minLength: 1, maxLength: 8 });

test.each([1, 2])(
  'LMOVEM matches an array model, also after a replay of the journal, with %i shards',
  async (shards) => {
    const end = (isTail: boolean) => (isTail ? 'RIGHT' : 'LEFT');
    await fc.assert(
      fc.property(
        ...([LISTS, fc.option(LISTS), fc.boolean(), fc.boolean(), fc.integer({ min: 1, max: 9 })] as const),
        ...([fc.boolean(), fc.boolean()] as const),
        (source, target, fromTail, toTail, wanted, obo, isExact) => {
          const server = new InProcess({ shards });
          const from = keyInShard(server, 0, 'from');
          const to = target === null ? from : keyInShard(server, shards - 1, 'to');
          server.run('RPUSH', from, ...source);
          server.run('EXPIRE', from, 100);
          if (target !== null) server.run('RPUSH', to, ...target);
          const how = [isExact ? 'EXACTLY' : 'COUNT', wanted, obo ? 'OBO' : 'BULK'];
          const reply = server.run('LMOVEM', from, to, end(fromTail), end(toTail), ...how);
          if (isExact && wanted > source.length) {
            expect(reply).toBe('*-1\r\n');
            return;
          }
          const { moved, rest, filled } = model(source, target, fromTail, toTail, Math.min(wanted, source.length), obo);
          expect(elements(reply)).toEqual(moved);
          const replayed = new InProcess({ shards });
          for (const effect of server.effects()) replayed.run(...effect.split(' ').slice(2));
          for (const one of [server, replayed]) {
            expect(elements(one.run('LRANGE', to, 0, -1))).toEqual(filled);
            if (target !== null) expect(elements(one.run('LRANGE', from, 0, -1))).toEqual(rest);
            if (target === null || rest.length > 0) expect(one.run('TTL', from)).toBe(':100\r\n');
          }
        },
      ),
      { numRuns: 150 },
    );
  },
);

test('LMOVEM rejects invalid arguments and a non-list destination, and returns nil for a missing source', () => {
  const server = new InProcess();
  server.run('RPUSH', 'l', 1);
  server.run('SET', 's', 1);
  const move = (...words: (string | number)[]) => server.run('LMOVEM', ...words);
  expect(move('l', 'l', 'LEFT', 'UP')).toBe('-ERR syntax error\r\n');
  expect(move('l', 'l', 'LEFT', 'LEFT', 'COUNT', 1)).toBe('-ERR syntax error\r\n');
  expect(move('l', 'l', 'LEFT', 'LEFT', 'COUNT', 0, 'OBO')).toBe('-ERR count should be greater than 0\r\n');
  expect(move('l', 's', 'LEFT', 'LEFT')).toMatch(/^-WRONGTYPE/);
  expect(move('none', 's', 'LEFT', 'LEFT')).toBe('*-1\r\n');
  expect(move('l', 'new', 'LEFT', 'LEFT')).toBe('*1\r\n$1\r\n1\r\n');
  expect(server.run('EXISTS', 'l')).toBe(':0\r\n');
});
