import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Arena, createArenaMemory } from '../../../../../native-free-shm/memory/arena.ts';
import { checkMemory } from '../../../../../native-free-shm/memory/memory-checker.ts';
import { BlockMover } from '../../../../../native-free-shm/tables/block-mover.ts';
import { CompressionCounts } from '../../../../../src/storage/types/compression/compression-counts.ts';
import { LIST_ENCODING, Lists } from '../../../../../src/storage/types/lists/list-value.ts';
import { SizeLimits } from '../../../../../src/storage/types/size-limits.ts';

function fixture(listMaxListpackSize: number, listCompressDepth = 0) {
  const memory = createArenaMemory(1 << 26);
  const arena = new Arena(memory);
  const limits = Object.assign(new SizeLimits(), { listMaxListpackSize, listCompressDepth });
  const counts = new CompressionCounts();
  return { memory, arena, limits, counts, lists: new Lists(arena, limits, counts) };
}

const element = fc.oneof(
  { weight: 5, arbitrary: fc.integer({ min: -5, max: 12 }).map(String) },
  { weight: 2, arbitrary: fc.integer({ min: 0, max: 6 }).map((n) => 'e'.repeat(n * 25)) },
  {
    weight: 1,
    arbitrary: fc.constantFrom(
      '9223372036854775807',
      '-70000',
      'x'.repeat(900),
      'y'.repeat(4090),
      'z'.repeat(9000),
      'two pieces'.repeat(4000),
    ),
  },
);
const step = fc.record({
  op: fc.constantFrom(
    'lpush',
    'rpush',
    'rpush',
    'insert',
    'insert',
    'replace',
    'remove',
    'removeEqual',
    'trim',
    'many',
    'many',
  ),
  at: fc.nat(1000),
  count: fc.nat(6),
  flag: fc.boolean(),
  element,
});
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

function contents(lists: Lists): string[] {
  const all: string[] = [];
  if (lists.length() === 0) return all;
  for (let more = lists.seek(0); more; more = lists.next()) {
    lists.load();
    all.push(lists.list.vBuf.toString('latin1', lists.list.vStart, lists.list.vEnd));
  }
  return all;
}

function push(lists: Lists, texts: readonly string[], atFront = false): void {
  const all = texts.map((text) => Buffer.from(text, 'latin1'));
  lists.expect(
    all.length,
    all.reduce((sum, bytes) => sum + bytes.length, 0),
  );
  for (const bytes of all) lists.push(atFront, bytes, 0, bytes.length);
}

/** Applies a step to the list and the model. */
function play(lists: Lists, model: string[], { op, at, count, flag, element: text }: Step): void {
  const bytes = Buffer.from(text, 'latin1');
  const index = model.length === 0 ? 0 : at % model.length;
  const many = Array.from({ length: count * 7 }, (_, i) => `${text.slice(0, 300)}${i % 5}`);
  if (op === 'lpush') {
    push(lists, [text], true);
    model.unshift(text);
  } else if (op === 'rpush' || model.length === 0) {
    push(lists, [text]);
    model.push(text);
  } else if (op === 'many') {
    push(lists, many, flag);
    if (flag) model.unshift(...many.reverse());
    else model.push(...many);
  } else if (op === 'insert') {
    lists.expect(1, bytes.length);
    lists.seek(index);
    lists.insert(flag, bytes, 0, bytes.length);
    model.splice(flag ? index + 1 : index, 0, text);
  } else if (op === 'replace') {
    lists.expect(1, bytes.length);
    lists.seek(flag ? index : index - model.length);
    lists.replace(bytes, 0, bytes.length);
    model[index] = text;
    lists.settle();
  } else {
    remove(lists, model, op, index, count, flag);
    lists.settle();
  }
}

function remove(lists: Lists, model: string[], op: string, index: number, count: number, atTail: boolean): void {
  if (op === 'trim') {
    const some = Math.min(count * 3, model.length);
    lists.removeRange(atTail ? model.length - some : 0, some);
    model.splice(atTail ? model.length - some : 0, some);
  } else if (op === 'remove') {
    lists.seek(atTail ? -1 : 0);
    lists.remove();
    model.splice(atTail ? -1 : 0, 1);
  } else {
    const text = model[index];
    const max = count === 0 ? Number.POSITIVE_INFINITY : count;
    const length = model.length;
    for (let left = max; left > 0 && model.includes(text); left--)
      model.splice(atTail ? model.lastIndexOf(text) : model.indexOf(text), 1);
    expect(lists.removeEqual(atTail, max, Buffer.from(text, 'latin1'), 0, text.length)).toBe(length - model.length);
  }
}

/** Checks that exactly the interior nodes that would shrink are compressed, and returns their number. */
function checkedCompressedNodes({ encoding, root, quick }: Lists, depth: number): number {
  if (encoding === LIST_ENCODING.compact) return 0;
  const { compressed } = quick;
  let count = 0;
  for (let node = quick.first(root), i = 0; node !== 0; node = quick.next(node), i++) {
    const isInterior = depth > 0 && i >= depth && i < quick.nodeCount(root) - depth;
    if (compressed.has(node)) {
      if (!isInterior) throw new Error(`node ${i} is compressed`);
      count++;
    } else if (isInterior && compressed.compress(node) !== 0) {
      throw new Error(`node ${i} is plain`);
    }
  }
  return count;
}

describe('lists', () => {
  test.each([-5, 3])('are searched like arrays in both directions, list-max-listpack-size %i', async (limit) => {
    const { lists } = fixture(limit);
    const large = ['9007199254740991', '9007199254740992', '9007199254740993', '-9223372036854775808'];
    const text = fc.constantFrom('', '0', '-0', '7', '07', '-300', 'x'.repeat(200), ...large);
    const texts = fc.array(text, { minLength: 1, maxLength: 20, size: 'max' });
    await fc.assert(
      fc.property(texts, text, fc.nat(), fc.nat(20), fc.boolean(), (model, wanted, at, max, backwards) => {
        lists.create(0, 0, 0);
        for (const one of model) {
          lists.expect(1, one.length);
          lists.push(false, Buffer.from(one), 0, one.length);
        }
        const from = at % model.length;
        const ahead = backwards ? model.slice(0, from + 1).reverse() : model.slice(from);
        const skipped = ahead.slice(0, max).indexOf(wanted);
        lists.seek(from);
        expect(lists.search(backwards, max, Buffer.from(wanted), 0, wanted.length)).toBe(skipped);
        if (skipped < 0) return;
        const cursor = [lists.node, lists.at];
        lists.seek(backwards ? from - skipped : from + skipped);
        expect(cursor).toEqual([lists.node, lists.at]);
      }),
      { numRuns: 300 },
    );
  });

  test.each([-2, -1, -5, 1, 3, 8, 0])('behave like arrays at every depth, list-max-listpack-size %i', async (limit) => {
    const { memory, arena, limits, counts, lists } = fixture(limit);
    let compressedNodes = 0;
    await fc.assert(
      fc.property(fc.nat(3), fc.array(step, { minLength: 1, maxLength: 30, size: 'max' }), (depth, steps) => {
        limits.listCompressDepth = depth;
        const before = arena.liveBytes();
        lists.create(0, 0, 0);
        // The steps alone would rarely fill three nodes of 64 KiB.
        const model = Array.from({ length: limit === -5 ? 150 : 0 }, (_, i) => `${i % 9}`.padEnd(1500, 'job'));
        push(lists, model);
        for (const one of steps) {
          play(lists, model, one);
          lists.check(lists.root, lists.encoding);
          expect(counts.values).toBe(checkedCompressedNodes(lists, depth));
          compressedNodes += counts.values;
          expect(lists.length()).toBe(model.length);
          expect(contents(lists)).toEqual(model);
          const index = one.at % (model.length + 1);
          expect(lists.seek(index)).toBe(index < model.length);
          expect(lists.seek(-index - 1)).toBe(index < model.length);
          if (index < model.length) {
            const element = Buffer.from(model.at(-index - 1)!, 'latin1');
            expect(lists.search(false, 1, element, 0, element.length)).toBe(0);
          }
        }
        while (lists.releaseStep(lists.root, lists.encoding, 3));
        expect([arena.liveBytes(), counts.values, counts.storedBytes, counts.originalBytes]).toEqual([before, 0, 0, 0]);
        checkMemory(memory);
      }),
      { numRuns: 50 },
    );
    expect(compressedNodes).toBeGreaterThan(0);
  });

  test('are converted to another depth in steps, between which they change', async () => {
    const { arena, limits, counts, lists } = fixture(3);
    const turns = fc.array(step, { minLength: 1, maxLength: 20, size: 'max' });
    await fc.assert(
      fc.property(fc.nat(3), fc.nat(3), turns, (from, to, steps) => {
        limits.listCompressDepth = from;
        const model = Array.from({ length: 400 }, (_, i) => `${'job'.repeat(30)}${i % 7}`);
        lists.create(0, 0, 0);
        push(lists, model);
        limits.listCompressDepth = to;
        const mover = new BlockMover(arena);
        for (let more = true; more && lists.encoding === LIST_ENCODING.quick;) {
          mover.budget = 20;
          more = lists.quick.convert(lists.root, mover, () => true);
          const one = steps.pop();
          if (one !== undefined) play(lists, model, one);
          lists.check(lists.root, lists.encoding);
        }
        // Insertions can push nodes beyond the end of a pass, so ListConversionPass repeats one that has found work.
        for (let more = mover.hits > 0; more && lists.encoding === LIST_ENCODING.quick;) {
          mover.budget = 20;
          more = lists.quick.convert(lists.root, mover, () => true);
        }
        expect(contents(lists)).toEqual(model);
        expect(counts.values).toBe(checkedCompressedNodes(lists, to));
        while (lists.releaseStep(lists.root, lists.encoding, 100));
      }),
      { numRuns: 60 },
    );
  });

  test.each(
    [100, 500, 900].flatMap((converted) => [
      [converted, 200],
      [converted, 700],
    ]),
  )('a conversion at node %i of 1000 finishes although %i are cut off', (converted, cutElements) => {
    for (const atFront of [true, false]) {
      const { arena, limits, counts, lists } = fixture(1);
      lists.create(0, 0, 0);
      push(lists, Array(1000).fill('job'.repeat(40)));
      limits.listCompressDepth = 1;
      const mover = new BlockMover(arena);
      // Without a budget, a step visits one node.
      const convert = () => lists.quick.convert(lists.root, mover, () => true);
      for (let i = 0; i <= converted; i++) convert();
      const cut = lists.cutRange(atFront ? 0 : 1000 - cutElements, cutElements);
      lists.settle();
      while (lists.quick.releaseStep(cut, 100));
      lists.check(lists.root, lists.encoding);
      while (convert());
      expect([counts.values, checkedCompressedNodes(lists, 1)]).toEqual([998 - cutElements, 998 - cutElements]);
    }
  });

  test('find searches from the cursor onward', () => {
    const { lists } = fixture(4);
    lists.create(0, 0, 0);
    const texts = Array.from({ length: 40 }, (_, i) => (i % 9 === 5 ? 'wanted' : String(i)));
    push(lists, texts);
    const wanted = Buffer.from('wanted');
    const found: number[] = [];
    let index = 0;
    lists.seek(0);
    while (lists.find(wanted, 0, 6)) {
      const { node, at } = lists;
      for (lists.seek(index); lists.node !== node || lists.at !== at; lists.next()) index++;
      found.push(index++);
      if (!lists.next()) break;
    }
    expect(found).toEqual([5, 14, 23, 32]);
  });

  test('convert to a quicklist above the entry limit, and back at half the limit', () => {
    const { lists } = fixture(10);
    lists.create(1, 1, 3);
    push(
      lists,
      Array.from({ length: 10 }, (_, i) => String(i)),
    );
    expect(lists.encoding).toBe(LIST_ENCODING.compact);
    push(lists, ['a']);
    expect(lists.encoding).toBe(LIST_ENCODING.quick);
    expect(lists.quick.nodeCount(lists.root)).toBe(2);
    lists.removeRange(10, 1);
    lists.settle();
    expect([lists.encoding, lists.length()]).toEqual([LIST_ENCODING.quick, 10]);
    lists.removeRange(0, 4);
    lists.settle();
    expect(lists.encoding).toBe(LIST_ENCODING.quick);
    lists.removeRange(0, 1);
    lists.settle();
    expect([lists.encoding, contents(lists)]).toEqual([LIST_ENCODING.compact, ['5', '6', '7', '8', '9']]);
  });

  test('convert in advance when the expected bytes exceed the limit', () => {
    const { lists } = fixture(-2);
    lists.create(1, 7000, 7004);
    push(lists, ['x'.repeat(7000)]);
    lists.expect(1, 8192 - lists.compact.bytes(lists.root));
    expect(lists.encoding).toBe(LIST_ENCODING.compact);
    lists.expect(1, 8193 - lists.compact.bytes(lists.root));
    expect(lists.encoding).toBe(LIST_ENCODING.quick);
  });

  test('convert to a quicklist at 8 KiB, and back at 4 KiB', () => {
    const { lists } = fixture(-2);
    lists.create(0, 0, 0);
    push(lists, ['x'.repeat(8185)]);
    expect(lists.encoding).toBe(LIST_ENCODING.compact);
    push(lists, ['']);
    expect(lists.encoding).toBe(LIST_ENCODING.quick);
    lists.seek(0);
    const half = Buffer.alloc(4096 - 7 - 2 - 4, 'y');
    lists.replace(half, 0, half.length);
    lists.settle();
    expect(lists.encoding).toBe(LIST_ENCODING.quick);
    lists.removeRange(1, 1);
    lists.settle();
    expect(lists.encoding).toBe(LIST_ENCODING.compact);
  });
});
