/**
 * Checks that random modifications match a reference model of plain JavaScript values for any chunk size
 * (`pieceBytes`), and that all memory is freed afterwards.
 */
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { checkMemory } from '../../../../native-free-shm/memory/memory-checker.ts';
import { ChangePlan } from '../../../../src/features/json/store/change-plan.ts';
import { documentsOf } from '../../../../src/features/json/store/documents.ts';
import { MemoryNeed } from '../../../../src/features/json/store/memory-need.ts';
import { DefragPass } from '../../../../src/storage/keyspace/defrag-pass.ts';
import { JsonServer, type Word } from './json-server.ts';

type Json = null | boolean | number | string | Json[] | { [name: string]: Json };
type Members = Record<string, Json>;

const RUNS = Number(process.env.JSON_RUNS ?? 60);
const name = fc.constantFrom('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h', 'é"\\\n', '[,]', 'a name longer than a piece');
const text = fc.string({ unit: fc.constantFrom(...'ab"\\\n\u0001é😀,]}'), maxLength: 14 });
const { value } = fc.letrec<{ value: Json }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 3, depthSize: 'xlarge' },
    fc.oneof(fc.constant(null), fc.boolean(), fc.integer({ min: -99, max: 99 }), text),
    fc.array(tie('value'), { maxLength: 7 }),
    fc.dictionary(name, tie('value'), { maxKeys: 8, noNullPrototype: true }),
  ),
}));
const step = fc.record({
  command: fc.nat(),
  place: fc.nat(),
  value,
  text,
  name,
  reach: fc.constantFrom('', '', '[*]', '..*'),
  from: fc.integer({ min: -4, max: 4 }),
  to: fc.nat(6),
});
type Step = typeof step extends fc.Arbitrary<infer Fields> ? Fields : never;

/** The location of a value in the model: its parent container, its key in that container, and its JSONPath. */
interface Slot {
  readonly holder: Members;
  readonly key: string;
  readonly path: string;
}

const isObject = (json: Json): json is Members => typeof json === 'object' && json !== null && !Array.isArray(json);
const REMOVED = 'removed from the model';

function children({ holder, key, path }: Slot): Slot[] {
  const json = holder[key];
  if (typeof json !== 'object' || json === null) return [];
  const selector = (child: string): string => (Array.isArray(json) ? child : JSON.stringify(child));
  return Object.keys(json).map((child) => ({
    holder: json as Members,
    key: child,
    path: `${path}[${selector(child)}]`,
  }));
}

const descendants = (slot: Slot): Slot[] => children(slot).flatMap((child) => [child, ...descendants(child)]);

function swept(json: Json): Json {
  if (Array.isArray(json)) return json.filter((one) => one !== REMOVED).map(swept);
  if (!isObject(json)) return json;
  return Object.fromEntries(Object.entries(json).flatMap(([key, one]) => (one === REMOVED ? [] : [[key, swept(one)]])));
}

function merged(target: Json, patch: Json): Json {
  if (!isObject(patch)) return structuredClone(patch);
  const result = isObject(target) ? target : {};
  for (const [key, one] of Object.entries(patch)) {
    if (one === null) delete result[key];
    else result[key] = merged(result[key] ?? null, one);
  }
  return result;
}

const ofArrays = (change: (array: Json[]) => Json[]) => (old: Json) => (Array.isArray(old) ? change(old) : old);

/** Returns a command's name, its arguments after the path, and a function that models its effect on one value. */
function changeOf({ command, value, text, from, to, reach }: Step): [string, Word[], (old: Json) => Json] {
  const json = JSON.stringify(value, null, command % 3);
  const copy = (): Json => structuredClone(value);
  const at = (array: Json[]): number => (from < 0 ? Math.max(array.length + from, 0) : from);
  const changes: ReturnType<typeof changeOf>[] = [
    ['SET', [json, 'XX'], copy],
    ['DEL', [], () => REMOVED],
    ['NUMINCRBY', [from], (old) => (typeof old === 'number' ? old + from : old)],
    ['TOGGLE', [], (old) => (typeof old === 'boolean' ? !old : old)],
    ['STRAPPEND', [JSON.stringify(text)], (old) => (typeof old === 'string' ? old + text : old)],
    ['ARRAPPEND', [json, 7], ofArrays((array) => [...array, copy(), 7])],
    ['ARRINSERT', [0, json, 7], ofArrays((array) => [copy(), 7, ...array])],
    ['ARRPOP', [from], ofArrays((array) => array.toSpliced(Math.min(at(array), array.length - 1), 1))],
    ['ARRTRIM', [from, to], ofArrays((array) => array.slice(at(array), to + 1))],
    ['CLEAR', [], (old) => (Array.isArray(old) ? [] : isObject(old) ? {} : typeof old === 'number' ? 0 : old)],
  ];
  if (reach !== '..*' && value !== null) changes.push(['MERGE', [json], (old) => merged(old, value)]);
  return changes[command % changes.length];
}

/** Makes one change in the server and in the model, whose document is `model.root`. */
function run(server: JsonServer, model: Members, one: Step): void {
  const root: Slot = { holder: model, key: 'root', path: '$' };
  const slots = [root, ...descendants(root)];
  const slot = slots[one.place % slots.length];
  const old = slot.holder[slot.key];
  if (isObject(old) && one.to < 3) {
    const words = ['doc', `${slot.path}[${JSON.stringify(one.name)}]`, JSON.stringify(one.value)];
    expect(one.to === 0 ? server.call('JSON.MSET', ...words, ...words) : server.call('JSON.SET', ...words)).toBe('OK');
    old[one.name] = structuredClone(one.value);
    return;
  }
  const [command, words, change] = changeOf(one);
  const matches = one.reach === '' ? [slot] : one.reach === '[*]' ? children(slot) : descendants(slot);
  if (matches.length === 0 || (command === 'DEL' && matches[0] === root)) return;
  expect(String(server.call(`JSON.${command}`, 'doc', slot.path + one.reach, ...words))).not.toMatch(/^-[A-Z]/);
  for (const { holder, key } of matches.reverse()) holder[key] = change(holder[key]);
  model.root = swept(model.root);
  if (command === 'DEL' && children(root).length === 0) {
    const empty = JSON.stringify(model.root);
    expect(server.call('JSON.SET', 'doc', '$', empty, 'NX'), 'the key is deleted').toBe('OK');
  }
}

function expectSame(server: JsonServer, model: Members): void {
  const json = JSON.stringify(model.root);
  const [ks] = server.access.spaces;
  expect(server.call('JSON.GET', 'doc')).toBe(json);
  ks.forEach(0, (h) => expect(documentsOf(ks).documentBytes(ks.structure(h))).toBe(Buffer.byteLength(json)));
}

function expectEachValue(server: JsonServer, model: Members): void {
  for (const { holder, key, path } of descendants({ holder: model, key: 'root', path: '$' })) {
    const json = holder[key];
    expect(server.call('JSON.GET', 'doc', path)).toBe(JSON.stringify([json]));
    if (typeof json === 'string') expect(server.call('JSON.STRLEN', 'doc', path)).toEqual([Buffer.byteLength(json)]);
    if (Array.isArray(json)) expect(server.call('JSON.ARRLEN', 'doc', path)).toEqual([json.length]);
    if (isObject(json)) expect(server.call('JSON.OBJLEN', 'doc', path)).toEqual([Object.keys(json).length]);
  }
}

test.each([8, 24, 100, undefined])('random changes match a model, with pieces of %s bytes', async (pieceBytes) => {
  const server = new JsonServer(pieceBytes);
  const replay = new JsonServer(40, { replays: true });
  const [ks] = server.access.spaces;
  // Report every small block as being in a sparse slab, so that defragmentation moves all of them.
  ks.arena.isInSparseSlab = (block) => ks.arena.blockBytes(block) <= 16384;
  const property = fc.property(value, fc.array(step, { minLength: 5, maxLength: 25 }), (first, steps) => {
    const model = { root: structuredClone(first) };
    server.call('FLUSHALL');
    server.call('JSON.SET', 'doc', '$', JSON.stringify(first));
    for (const one of steps) {
      run(server, model, one);
      expectSame(server, model);
    }
    for (const pass = new DefragPass(ks); pass.step(3););
    expectEachValue(server, model);
    for (const { words } of server.records()) replay.run(...words);
    expect(replay.digest()).toBe(server.digest());
    const withDocument = server.liveBytes();
    let usage = 0;
    ks.forEach(0, (h) => (usage += ks.memoryOf(h, 0)));
    server.call('DEL', 'doc');
    expect(withDocument - server.liveBytes()).toBe(usage);
    server.call('FLUSHALL');
    expect(server.liveBytes()).toBe(0);
  });
  await fc.assert(property, { numRuns: RUNS });
  expect(checkMemory(server.shared.shards[0].arena).liveBlocks).toBe(0);
});

test('an object matches a Map model while many members are added and deleted, and shrinks afterwards', () => {
  const server = new JsonServer(64);
  const model = new Map([['stays', 'v']]);
  server.call('JSON.SET', 'map', '$', '{"stays":"v"}');
  for (let i = 0; i < 6000; i++) {
    const key = `k${(i * 7919) % 1009}`;
    if (i > 4000 || i % 5 === 0) expect(server.call('JSON.DEL', 'map', `$.${key}`)).toBe(Number(model.delete(key)));
    else server.call('JSON.SET', 'map', `$.${key}`, `"${model.set(key, 'v'.repeat(i % 30)).get(key)}"`);
    if (i % 500 === 0) expect(server.call('JSON.GET', 'map')).toBe(JSON.stringify(Object.fromEntries(model)));
  }
  expect(server.call('JSON.GET', 'map')).toBe('{"stays":"v"}');
  expect(server.call('JSON.DEBUG', 'MEMORY', 'map')).toBeLessThan(256);
});

test.each([8, 100])(
  'a change allocates no more memory than it has reserved, with pieces of %s bytes',
  async (pieceBytes) => {
    const server = new JsonServer(pieceBytes, { journalled: false });
    const [{ arena }] = server.access.spaces;
    const [allocate, { apply }] = [arena.allocate.bind(arena), ChangePlan.prototype];
    const spy = vi.spyOn(ChangePlan.prototype, 'apply').mockImplementation(function (this: ChangePlan) {
      const need = this.addNeed(new MemoryNeed());
      arena.allocate = (bytes) => {
        need.bytes -= Math.max(bytes, 16);
        if (need.bytes < 0 || bytes > need.largestBytes) throw new Error(`${bytes} bytes were not reserved`);
        return allocate(bytes) as Handle;
      };
      const root = apply.call(this);
      arena.allocate = allocate;
      return root;
    });
    onTestFinished(() => spy.mockRestore());
    const property = fc.property(value, fc.array(step, { minLength: 5, maxLength: 25 }), (first, steps) => {
      const model = { root: structuredClone(first) };
      server.call('JSON.SET', 'doc', '$', JSON.stringify(first));
      for (const one of steps) run(server, model, one);
    });
    await fc.assert(property, { numRuns: RUNS });
    const map = `{${Array.from({ length: 20_000 }, (_, i) => `"${i.toString(36)}":0`)}}`;
    server.call('JSON.SET', 'doc', '$', '[0]');
    for (const long of [
      map,
      `{"${'n'.repeat(100_000)}":1}`,
      `${'['.repeat(127)}"${'s'.repeat(200)}"${']'.repeat(127)}`,
    ])
      expect(server.call('JSON.SET', 'doc', '$[0]', long)).toBe('OK');
    expect(spy).toHaveBeenCalled();
  },
);
