import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { normalize } from '../../../../src/features/cluster/bus/slot-ranges.ts';
import { SLOTS } from '../../../../src/storage/keyspace/slot.ts';
import { NodeListCodec, packNodes, slotsText } from '../../../../src/storage/keyspace/slot-text.ts';
import type { SlotRange } from '../../../../src/storage/shard/topology.ts';

const range = fc
  .tuple(fc.nat(SLOTS - 1), fc.constantFrom(0, 1, 500))
  .map(([first, more]): SlotRange => [first, Math.min(first + more, SLOTS - 1)]);
const node = fc.record({ id: fc.nat(), slots: fc.array(range).map(normalize) });
const list = fc.record({ epoch: fc.nat(), nodes: fc.array(node) });

test('slots are written as in CLUSTER NODES', () => {
  expect(slotsText([])).toBe('');
  expect(slotsText(normalize([0, 1, 2, 7, 16383].map((slot) => [slot, slot])))).toBe('0-2 7 16383');
});

test('a series of node lists round-trips through one codec', async () => {
  const codec = new NodeListCodec();
  await fc.assert(
    fc.property(list, (value) => void expect(codec.decode(structuredClone(packNodes(value)))).toEqual(value)),
  );
});

test('an unchanged slot set is not parsed again', () => {
  const codec = new NodeListCodec();
  const first = codec.decode({ nodes: [{ slots: '0-9' }, { slots: '10' }] });
  const second = codec.decode({ nodes: [{ slots: '11' }, { slots: '0-9' }] });
  expect(second.nodes[1].slots).toBe(first.nodes[0].slots);
});
