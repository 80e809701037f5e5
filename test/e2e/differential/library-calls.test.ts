/**
 * Checks that random commands give the same results through `server.db` and through a socket, and that the results
 * match the declared types. Each sequence runs once per path on one server with a frozen clock, so even element order
 * and timestamps must be equal.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ConnectionPool } from '../../../src/embedded/db/connection-pool.ts';
import { createDb } from '../../../src/embedded/db/create-db.ts';
import type { AsyncDb } from '../../../src/embedded/db/db-api.ts';
import { DbConnection } from '../../../src/embedded/db/db-connection.ts';
import { methodCall, resultOf } from '../../../src/embedded/db/method-call.ts';
import { allSignatures } from '../../../src/embedded/db/typed-methods.ts';
import { exact, unchanged } from '../../../src/embedded/db/values/shapes.ts';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import type { SkeinServer } from '../../../src/embedded/program-api.ts';
import { builtLibrary } from '../../support/built-library.ts';
import { seedOf } from '../../support/property-seed.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import { RespClient } from '../../support/resp-client.ts';
import { PROJECT_DIRECTORY } from '../../support/server-command.ts';
import { DATABASES, LIBRARY } from '../fuzz/argument-values.ts';
import { collectPayloads, type Payloads, samplesOf, TYPES, typeOfGroup, type Words } from '../fuzz/sample-keys.ts';
import { ANY_COMMAND } from './command-arbitraries.ts';
import { asValue, CallMaker, type MethodCall, SCRIPT } from './method-calls.ts';
import { SeededChoice } from './seeded-choice.ts';

const SEED = seedOf('LIBRARY_SEED');
const CALLS_PER_METHOD = Number(process.env['LIBRARY_CALLS'] ?? 24);
/** Commands whose results are random or depend on the server's history. Only their result types are checked. */
const UNREPEATABLE =
  /^(spop|[svz]randmember|hrandfield|randomkey|object (version|idletime|freq)|memory|script exists)/i;
/** Commands that `call` rejects, that block, or that would alter the second run. */
const NOT_GENERATED = /^(b[lrz]|xread|select|multi|exec|discard|(un)?watch|client|hello|reset|debug|config|wait|spop)/i;

type Methods = Record<string, (...given: unknown[]) => unknown>;

let server: SkeinServer;
let client: RespClient;
/**
 * A `db` that sends its commands over a socket. It returns replies in the form that the result conversion functions
 * (`shape`) expect.
 */
let socketDb: AsyncDb;
let payloads: Payloads;

/** Returns a reply from the socket in the form of `comparable`. */
function expected(reply: Reply, asBuffers: boolean): unknown {
  const utf8 = (text: string): string => Buffer.from(text, 'latin1').toString();
  if (reply instanceof ReplyError) {
    const [first] = reply.message.split(' ');
    return { code: /^[A-Z][A-Z\d_]+$/.test(first) ? first : 'ERR', message: utf8(reply.message) };
  }
  if (Array.isArray(reply)) return reply.map((one) => expected(one, asBuffers));
  if (reply instanceof Map)
    return Object.fromEntries([...reply].map(([name, value]) => [utf8(String(name)), expected(value, asBuffers)]));
  return typeof reply === 'string' && !asBuffers ? utf8(reply) : reply;
}

function comparable(value: unknown): unknown {
  if (value instanceof Error) {
    const { code, result } = value as { code?: string; result?: unknown };
    return result === undefined ? { code, message: value.message } : { code, result };
  }
  if (Buffer.isBuffer(value)) return value.toString('latin1');
  if (Array.isArray(value)) return value.map(comparable);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, comparable(one)]));
}

/** Returns the result or the error of a call. A command that could block runs in a transaction, where it does not. */
async function throughDb({ method, given }: MethodCall, form: Form): Promise<unknown> {
  const db = form.asBuffers ? server.db.buffers : server.db;
  const target = form.isAsync ? db.async : db;
  try {
    if (!form.inTransaction) return await (target as unknown as Methods)[method](...given);
    const transaction = target.multi();
    (transaction as unknown as Methods)[method](...given);
    return (await transaction.exec())[0];
  } catch (error) {
    return (error as Error).cause ?? error;
  }
}

async function throughSocket(words: Words, { inTransaction }: Form): Promise<Reply> {
  if (!inTransaction) return client.call(...words);
  const [, queued, replies] = await client.pipeline([['MULTI'], words, ['EXEC']]);
  return queued instanceof ReplyError ? queued : (replies as Reply[])[0];
}

/**
 * Returns the expected result of a call, normalized as by `comparable`. If the method converts its reply (its `shape`),
 * the same conversion is applied here. test/unit/embedded/db/values.test.ts tests the conversions themselves.
 */
async function expectedOf({ method, given, words }: MethodCall, form: Form): Promise<unknown> {
  const signature = allSignatures().find(({ name }) => name === method);
  const call = signature && methodCall(signature, given, form.asBuffers);
  if (call === undefined || call.shape === exact || call.shape === unchanged) {
    const reply = await throughSocket(words, form);
    if (call?.shape === exact && typeof reply === 'bigint') return { code: 'SKEIN_OUT_OF_RANGE', result: reply };
    return expected(reply, call?.wantsBuffers ?? form.asBuffers);
  }
  const db = call.wantsBuffers ? socketDb.buffers : socketDb;
  const bytes = words.map((word) => Buffer.from(word, 'latin1'));
  try {
    const reply = form.inTransaction ? (await db.multi().call(bytes).exec())[0] : await db.call(bytes);
    return comparable(resultOf(call, reply));
  } catch (error) {
    return comparable((error as Error).cause ?? error);
  }
}

interface Form {
  asBuffers: boolean;
  isAsync: boolean;
  inTransaction: boolean;
}

function reset(setUp: readonly Words[]): void {
  server.db.flushall();
  server.db.scriptLoad(SCRIPT);
  server.db.functionFlush();
  server.db.functionLoad(LIBRARY);
  for (const words of setUp) server.db.call(words);
}

function allData(): unknown[] {
  return Array.from({ length: DATABASES }, (_, number) => {
    const db = server.db.buffers.withDatabase(number);
    const keys = db.keys('*').sort(Buffer.compare);
    return keys.map((key) => comparable([key, db.dump(key), db.call('PEXPIRETIME', key)]));
  });
}

/**
 * Runs the calls through `server.db` and through a socket, and compares the results and the final data. Returns the
 * calls that did not ask for Buffers, each with its result.
 */
async function compare(setUp: Words[], calls: MethodCall[], choice: SeededChoice): Promise<[MethodCall, unknown][]> {
  const forms = calls.map(({ words }) => ({
    asBuffers: choice.chance(0.3),
    isAsync: choice.chance(0.2),
    inTransaction: /^(B[LRZ]|XREAD|WAIT)/.test(words[0]) || choice.chance(0.1),
  }));
  reset(setUp);
  const results: unknown[] = [];
  for (const [i, call] of calls.entries()) results.push(await throughDb(call, forms[i]));
  const data = allData();
  reset(setUp);
  for (const [i, call] of calls.entries()) {
    const reply = await expectedOf(call, forms[i]);
    const line = call.words.join(' ').slice(0, 300);
    if (!UNREPEATABLE.test(line)) expect(comparable(results[i]), line).toEqual(reply);
  }
  if (!calls.some(({ words }) => words[0] === 'SPOP')) expect(allData(), calls[0].words[0]).toEqual(data);
  return calls.flatMap((call, i) => (forms[i].asBuffers ? [] : [[call, results[i]] as [MethodCall, unknown]]));
}

/**
 * Returns a value as TypeScript. Only its shape matters, so long lists and the contents of numbers and Buffers are left
 * out.
 */
function literal(value: unknown, isResult: boolean): string {
  if (typeof value === 'number') return '1';
  if (typeof value === 'bigint') return '1n';
  if (Buffer.isBuffer(value)) return 'Buffer.alloc(0)';
  if (value instanceof Error) return 'new Error()';
  if (typeof value === 'string') return /^[A-Z][A-Z.]*\d*$/.test(value) ? `'${value}'` : "''";
  if (Array.isArray(value)) return `[${value.slice(0, 8).map((one) => literal(one, isResult))}]`;
  if (typeof value !== 'object' || value === null) return String(value);
  const entries = Object.entries(value).slice(0, isResult ? 20 : undefined);
  return `{${entries.map(([name, one]) => `${JSON.stringify(name)}:${literal(one, isResult)}`)}}`;
}

/** Type-checks the lines with tsc. Returns the lines that fail, each with its error message. */
function typeErrors(lines: readonly string[]): string[] {
  const directory = mkdtempSync(join(tmpdir(), 'skein-results-'));
  const head = `import type { AsyncDb } from '${PROJECT_DIRECTORY}/src/embedded/db/db-api.ts'; declare const db: AsyncDb; declare function check<T>(call: Promise<T>, result: NoInfer<T>): void;`;
  writeFileSync(join(directory, 'calls.mts'), [head, ...lines].join('\n'));
  const options =
    '--noEmit --strict --target esnext --module nodenext --types node --skipLibCheck --allowImportingTsExtensions --ignoreConfig';
  const compiler = join(PROJECT_DIRECTORY, 'node_modules/typescript/bin/tsc');
  const args = [compiler, ...options.split(' '), join(directory, 'calls.mts')];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { cwd: PROJECT_DIRECTORY, encoding: 'utf8' });
  rmSync(directory, { recursive: true });
  const errors = [...stdout.matchAll(/calls\.mts\((\d+),\d+\): (.*)/g)];
  if (status !== 0 && errors.length === 0) throw new Error(stdout + stderr);
  return errors.map(([, line, text]) => `${lines[Number(line) - 2]} // ${text}`);
}

describe.each([
  ['the sources', async () => ({ createServer })],
  ['the built library', builtLibrary],
])('%s', (_, library) => {
  beforeAll(async () => {
    server = await (await library()).createServer({ databases: DATABASES, shards: 2 });
    await server.clock.freeze();
    client = await RespClient.connect(server.port, 3);
    const closedError = () => new Error('The socket has closed');
    const pool = new ConnectionPool((db) => new DbConnection(connect(server.port, server.host), db, closedError));
    socketDb = createDb(
      Object.assign(pool, { run: () => expect.unreachable(), transaction: () => expect.unreachable() }),
    ).async;
    payloads = {
      ...(await collectPayloads((words) => client.call(...words))),
      scriptSha: server.db.scriptLoad(SCRIPT),
    };
  });
  afterAll(() => server.close());

  test(`each method returns the same result as a socket, in its declared type (LIBRARY_SEED=${SEED})`, async () => {
    const choice = new SeededChoice(SEED);
    const lines = new Set<string>();
    for (const signature of allSignatures()) {
      for (let made = 0; made < CALLS_PER_METHOD; made += 4) {
        const type = typeOfGroup(signature.command.spec.group) ?? choice.one(TYPES);
        const keys = ['a', 'a', 'a', 'a', 'b', 'b', 'missing', 'other'];
        const setUp = ['a', 'b', 'other'].flatMap((key) => choice.one(samplesOf(key === 'other' ? 'list' : type, key)));
        const calls = Array.from({ length: 4 }, () => new CallMaker(choice, payloads, signature, keys).make());
        for (const [{ method, given }, result] of await compare(setUp, calls, choice))
          if (!(result instanceof Error))
            lines.add(`check(db.${method}(${given.map((one) => literal(one, false))}), ${literal(result, true)});`);
      }
    }
    expect(lines.size).toBeGreaterThan(500);
    const planted = "check(db.get(''), 1);";
    const errors = typeErrors([planted, ...lines]);
    expect(errors[0]).toContain(planted);
    expect(errors.slice(1)).toEqual([]);
  });

  test(`long sequences of call() return the same results as a socket (LIBRARY_SEED=${SEED})`, async () => {
    const choice = new SeededChoice(SEED);
    const commands = await fc.sample(ANY_COMMAND, { numRuns: 100 * CALLS_PER_METHOD, seed: SEED });
    const calls = commands
      .filter((words) => words.length > 0 && !NOT_GENERATED.test(words[0]))
      .map((words) => ({ method: 'call', given: words.map(asValue), words: [...words] }));
    for (let at = 0; at < calls.length; at += 400) await compare([], calls.slice(at, at + 400), choice);
  });
});
