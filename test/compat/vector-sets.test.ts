/**
 * Compares vector sets with Redis 8.8: replies must match, and a Skein replica must follow a Redis master.
 * `VECTOR_COMMANDS` sets the number of commands in each random run.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { VECTOR_SET_COMMANDS } from '../../src/features/vector-sets/vector-set-commands.ts';
import { SeededChoice } from '../e2e/differential/seeded-choice.ts';
import { describeWith } from '../support/describe-with.ts';
import { seedOf } from '../support/property-seed.ts';
import { type Reply, ReplyError } from '../support/reply-reader.ts';
import type { Argument, Command, RespClient } from '../support/resp-client.ts';
import { referenceServer, SKEIN } from '../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';

const REDIS = referenceServer('redis-8.8');
const SEED = seedOf('VECTOR_SEED');
const COMMANDS = Number(process.env['VECTOR_COMMANDS'] ?? 1000);
const choice = new SeededChoice(SEED);

/**
 * The vector sets under test. They need a tolerance, because Redis computes scores and the REDUCE projection in
 * float32. Without REDUCE, VEMB must match exactly.
 */
const SETS = [
  { key: 'plain', dimensions: 5, before: [], after: ['NOQUANT'], tolerance: 1e-5 },
  { key: 'wide', dimensions: 70, before: [], after: ['NOQUANT', 'M', 8], tolerance: 1e-5 },
  { key: 'reduced', dimensions: 11, before: ['REDUCE', 6], after: ['NOQUANT'], tolerance: 1e-5 },
  { key: 'bytes', dimensions: 33, before: [], after: [], tolerance: 1e-2 },
  { key: 'bits', dimensions: 67, before: [], after: ['BIN'], tolerance: 1e-5 },
];
type TestSet = (typeof SETS)[number];

const GRAPH_FACTS = /^(max-level|vset-uid|hnsw-max-node-uid)$/;
/** VINFO fields that only Skein reports. */
const OWN_FACTS = /^hnsw-(linked|backlog)$/;
const OPERANDS = `.n .n .n .s .t .list .none .text 0 1 2 -1 2.5 1e1 "a" 'ab' "2" "" null [1,2,"a"] []`.split(' ');
const OPERATORS = '+ - * / % ** == == != < <= > >= and && or || in in'.split(' ');

/**
 * Fixed commands, separated by semicolons or line breaks. Spaces separate arguments, and `_` is an empty argument.
 * VLINKS of an existing element is omitted, because Redis assigns HNSW layers at random.
 */
const FIXED = `SET s x;VADD q VALUES 3 1 2 -3.3 a;VADD q VALUES 3 3 2 1 b SETATTR {"x":1};VADD q VALUES 3 0 0 0 z SETATTR _;VGETATTR q z;VEMB q z
  VEMB q z RAW;VEMB q a RAW;VEMB q a x;VADD b VALUES 3 1 0 -3 a BIN;VEMB b a RAW;VLINKS q a x;VLINKS q no;VLINKS no a;TYPE q
  OBJECT ENCODING q;VADD q VALUES 3 1 2 3 c NOQUANT;VADD q VALUES 3 1 2 3 c M 5;VADD q VALUES 2 1 2 c;VADD q REDUCE 2 VALUES 3 1 2 3 c
  VADD r REDUCE 2 VALUES 4 1 0 0 0 a;VADD r VALUES 2 1 1 c;VADD r REDUCE 3 VALUES 4 1 0 0 0 a;VADD r REDUCE 2 VALUES 3 1 0 0 a;VSIM r VALUES 3 1 1 1
  VSIM r VALUES 2 1 1;VADD e REDUCE 5 VALUES 1 1 a;VADD e REDUCE 0 VALUES 1 1 a;VADD e VALUES 0 a b;VADD e VALUES 2 1 2;VADD e VALUES 3 1 2
  VADD e VALUES 1 nan a;VADD e FP32 abc a;VADD e FP32 _ a;VADD e x abcd a;VADD e VALUES 1 1 a x;VADD e VALUES 1 1 a EF 0;VADD e VALUES 1 1 a EF
  VADD e VALUES 1 1 a M 3;VADD e VALUES 1 1 a M 4097;VADD s VALUES 1 1 a;VSIM s x 1 1;VSIM no x 1 1;VSIM q x 1 1;VSIM q ELE no;VSIM q VALUES 2 1 1
  VSIM q ELE a x;VSIM q ELE a COUNT 0;VSIM q ELE a COUNT;VSIM q ELE a COUNT 99999999999;VSIM q ELE a EPSILON 0;VSIM q ELE a EPSILON 0.4
  VSIM q ELE a EPSILON 0.5 TRUTH;VSIM q ELE a EF 1000001;VSIM q ELE a FILTER-EF 0;VSIM q ELE a FILTER .x==;VSIM q ELE a FILTER _;VSIM q ELE a FILTER (1
  VSIM q ELE a WITHATTRIBS NOTHREAD;VSIM q ELE a WITHSCORES;VSIM q ELE a WITHSCORES WITHATTRIBS;VDIM no;VINFO no;VCARD s;VRANDMEMBER no;VRANDMEMBER no 1
  VRANDMEMBER b;VRANDMEMBER b -3;VRANDMEMBER b 3;VRANDMEMBER s 0;VRANDMEMBER q x;VRANDMEMBER q 1 2;VRANGE q + -;VRANGE q a +;VRANGE q - [;VRANGE q - + x
  VRANGE q - + 1 2;VRANGE no - +;VRANGE s - + 0;VREM b a;EXISTS b`;

const element = (): string => `${choice.one(['', 'a long prefix '])}${choice.between(0, 24)}`;

function vector({ dimensions }: TestSet): Argument[] {
  const numbers = Float32Array.from({ length: dimensions }, () => choice.between(-99_999, 99_999) / 100_003);
  return choice.chance(0.5) ? ['FP32', Buffer.from(numbers.buffer)] : ['VALUES', dimensions, ...numbers];
}

function attributes(): string {
  const fields = { n: choice.between(-1, 3), s: choice.one(['a', 'ab', '', '2']), t: choice.chance(0.5), none: null };
  return JSON.stringify({
    inner: { n: [7, '}'] },
    ...fields,
    list: [1, 'a', 2.5],
    text: choice.one(['cab', undefined]),
  });
}

function expression(depth: number): string {
  // Add a space after `null`, because Redis rejects `null)` as a syntax error.
  if (depth === 0) return choice.one(OPERANDS).replace('null', 'null ');
  const both = `${expression(depth - 1)} ${choice.one(OPERATORS)} ${expression(choice.between(0, depth - 1))}`;
  return choice.one([both, both, `(${both})`, `!(${both})`, `not (${both})`]);
}

function write(set: TestSet, name = element()): Command {
  const { key, before, after } = set;
  if (choice.chance(0.2)) return ['VREM', key, name];
  if (choice.chance(0.2)) return ['VSETATTR', key, name, choice.one([attributes(), attributes(), '', 'no JSON'])];
  return [
    'VADD',
    key,
    ...before,
    ...vector(set),
    name,
    ...after,
    ...(choice.chance(0.7) ? ['SETATTR', attributes()] : []),
  ];
}

function read({ key }: TestSet): Command {
  const bound = (open: string): string => choice.one([open, `[${element()}`, `(${element()}`]);
  return choice.one<Command>([
    [choice.one(['VCARD', 'VDIM', 'VINFO']), key],
    [choice.one(['VEMB', 'VGETATTR', 'VISMEMBER']), key, element()],
    ['VRANGE', key, bound('-'), bound('+'), choice.between(-1, 9)],
  ]);
}

/**
 * Flattens a reply into a list of values. Omits the fields that describe the graph, and the expression quoted in an
 * error message.
 */
function flat(reply: Reply): unknown[] {
  if (reply instanceof ReplyError) return [reply.message.replace(/near:.*/, '')];
  if (reply instanceof Map) return ['map', ...flat([...reply].flat())];
  if (!Array.isArray(reply)) return [reply];
  const isLeftOut = (i: number): boolean =>
    GRAPH_FACTS.test(String(reply[i - 1])) || [i - 1, i].some((at) => OWN_FACTS.test(String(reply[at])));
  return ['[', ...reply.flatMap((one, i) => (isLeftOut(i) ? [] : flat(one))), ']'];
}

function expectAlike(ours: Reply, theirs: Reply, tolerance: number, command: Command): void {
  const expected = flat(theirs);
  const isClose = (word: unknown, i: number): boolean =>
    typeof word === typeof expected[i] &&
    /\.|e-/.test(`${word} ${expected[i]}`) &&
    Math.abs(Number(word) - Number(expected[i])) <= tolerance;
  expect(
    flat(ours).map((word, i) => (isClose(word, i) ? expected[i] : word)),
    command.join(' '),
  ).toEqual(expected);
}

/** Returns name, score and attributes of each hit. */
function hitsOf(reply: Reply): [string, number, Reply][] {
  const words = reply instanceof Map ? ([...reply].flat(2) as Reply[]) : (reply as Reply[]);
  return Array.from({ length: words.length / 3 }, (_, i) => [
    String(words[3 * i]),
    Number(words[3 * i + 1]),
    words[3 * i + 2],
  ]);
}

/**
 * Compares one random VSIM query, and returns the number of hits. Hits whose scores are within the tolerance may swap
 * places, including with hits beyond the COUNT limit.
 */
async function compareSearch(ours: RespClient, theirs: RespClient, set: TestSet): Promise<number> {
  const query = choice.chance(0.3) ? ['ELE', element()] : vector(set);
  const filter = choice.chance(0.6) ? ['FILTER', expression(choice.between(0, 3))] : [];
  const command = ['VSIM', set.key, ...query, ...filter, 'WITHSCORES', 'WITHATTRIBS', 'TRUTH', 'COUNT'];
  const count = choice.one([1, 3, 10, 100]);
  const [found, all] = await Promise.all([ours.call(...command, count), theirs.call(...command, 100)]);
  if (all instanceof ReplyError || found instanceof ReplyError) {
    expectAlike(found, all, 0, command);
    return 0;
  }
  const [hits, truth] = [hitsOf(found), hitsOf(all)];
  expect(hits.length, command.join(' ')).toBe(Math.min(count, truth.length));
  expect(new Set(hits.map(([name]) => name)).size).toBe(hits.length);
  for (const [i, hit] of hits.entries()) {
    expectAlike(hit, truth.find(([name]) => name === hit[0]) ?? null, set.tolerance, command);
    expectAlike(hit[1], truth[i][1], set.tolerance, command);
  }
  return hits.length;
}

describeWith([REDIS?.program ?? 'redis-8.8'], `vector sets beside Redis 8.8 (VECTOR_SEED=${SEED})`, () => {
  const servers = new ServerGroup();
  let redis: ServerProcess;
  let skein: ServerProcess;
  beforeAll(async () => {
    redis = await servers.start({ command: REDIS!, options: { 'repl-diskless-sync-delay': 0 } });
    skein = await servers.start({ command: SKEIN, options: { workers: 1 } });
  });
  afterAll(() => servers.removeAll());

  async function connect(resp: 2 | 3): Promise<[RespClient, RespClient]> {
    const clients: [RespClient, RespClient] = [await skein.connect(resp), await redis.connect(resp)];
    for (const client of clients) await client.must('FLUSHALL');
    return clients;
  }

  test('have the same commands, with the same arities and keys', async () => {
    const lists = (await connect(2)).map(async (client) => {
      const names = (await client.must('COMMAND', 'LIST', 'FILTERBY', 'MODULE', 'vectorset')) as string[];
      const facts = (await client.must('COMMAND', 'INFO', ...names)) as Reply[][];
      return facts.map(([name, arity, , ...keys]) => [name, arity, ...keys.slice(0, 3)].join().toLowerCase()).sort();
    });
    const [ours, theirs] = await Promise.all(lists);
    expect(ours).toEqual(theirs);
    expect(ours).toHaveLength(VECTOR_SET_COMMANDS.length);
  });

  test.each([2, 3] as const)('give the same errors and unusual replies in RESP%i', async (resp) => {
    const [ours, theirs] = await connect(resp);
    for (const line of FIXED.split(/;|\n +/)) {
      const command = line.split(' ').map((word) => (word === '_' ? '' : word));
      expectAlike(await ours.call(...command), await theirs.call(...command), 1e-5, command);
    }
  });

  test.each([2, 3] as const)('agree on random commands in RESP%i', async (resp) => {
    const [ours, theirs] = await connect(resp);
    let hits = 0;
    for (let i = 0; i < COMMANDS; i++) {
      const set = choice.one(SETS);
      if (choice.chance(0.4)) hits += await compareSearch(ours, theirs, set);
      else {
        const command = choice.chance(0.6) ? write(set) : read(set);
        const [found, expected] = await Promise.all([ours.call(...command), theirs.call(...command)]);
        expectAlike(found, expected, set.key === 'reduced' ? set.tolerance : 0, command);
      }
    }
    expect(hits).toBeGreaterThan(COMMANDS / 2);
  });

  test('a replica that connects before the first VADD gets the same vector sets as its Redis master', async () => {
    const [replica, master] = await connect(2);
    await replica.must('REPLICAOF', '127.0.0.1', redis.port);
    await waitUntil('the link', async () => /master_link_status:up/.test(String(await replica.call('INFO'))));
    for (let i = 0; i < 400; i++) {
      const name = element();
      const command = write(choice.one(SETS), name);
      // Remove the element first, because Redis 8.8.0 does not propagate a VADD that replaces a vector, not even to
      // Redis replicas.
      if (command[0] === 'VADD') await master.must('VREM', command[1], name);
      // With CAS, Redis omits the element's attributes from the count in VINFO.
      const mayUseCas = command[0] === 'VADD' && !command.includes('SETATTR');
      await master.must(...command, ...(mayUseCas && choice.chance(0.5) ? ['CAS'] : []));
    }
    await master.must('VADD', 'infinite', 'VALUES', 2, 1, 'inf', 'a');
    await master.must('SET', 'last', 1);
    await waitUntil('the stream', async () => (await replica.call('GET', 'last')) === '1');
    expect(await replica.must('VCARD', 'infinite')).toBe(1);
    for (const set of SETS) {
      const names = (await master.must('VRANGE', set.key, '-', '+')) as string[];
      const reads = names.flatMap((name) => ['VEMB', 'VGETATTR'].map((command) => [command, set.key, name]));
      for (const command of [['VINFO', set.key], ...reads])
        expectAlike(await replica.call(...command), await master.call(...command), set.tolerance, command);
      await compareSearch(replica, master, set);
    }
  });
});
