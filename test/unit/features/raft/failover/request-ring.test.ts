import { expect, test } from 'vitest';
import { NOT_KEPT, RequestRing } from '../../../../../src/features/raft/failover/request-ring.ts';
import { MODE } from '../../../../../src/features/raft/raft-memory.ts';
import { Args } from '../../../../../src/resp/args.ts';
import { DataRig } from '../data-rig.ts';

test('a request is returned unchanged or not at all, and the latest ones are always kept', () => {
  const { session } = new DataRig(MODE.leading).client;
  const ring = new RequestRing();
  const lengthOf = (i: number): number => (i * 77_777) % 500_000;
  const positions: number[] = [];
  for (let i = 0; i < 100; i++) {
    positions.push(ring.add(session, Args.of('SET', String(i), 'x'.repeat(lengthOf(i))), i));
    const kept = positions.flatMap((position) => ring.read(session, position)?.commands ?? []);
    const first = positions.length - kept.length;
    expect(kept.map((args) => [args.text(1), args.length(2)])).toEqual(
      kept.map((_, k) => [String(first + k), lengthOf(first + k)]),
    );
    expect(kept.length).toBeGreaterThan(Math.min(i, 12));
  }
  expect(ring.read(session, positions[0])).toBeNull();
  expect(ring.add(session, Args.of('SET', 'a', 'x'.repeat(1 << 20)), 0)).toBe(NOT_KEPT);
});

test('a transaction is kept whole, and is not returned after the client has selected another database', () => {
  const node = new DataRig(MODE.leading);
  const { session } = node.client;
  const ring = new RequestRing();
  for (const words of [['MULTI'], ['INCR', 'a'], ['GET', 'a']]) node.send(...words);
  const position = ring.add(session, Args.of('EXEC'), 0);
  node.send('EXEC');
  expect(ring.read(session, position)!.commands.map((args) => args.text(0))).toEqual(['INCR', 'GET', 'EXEC']);
  session.db = 1;
  expect(ring.read(session, position)).toBeNull();
});
