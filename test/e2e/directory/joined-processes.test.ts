/** Tests several processes that share one data directory. The test process is one of the joined processes. */
import { once } from 'node:events';
import { chmodSync, readdirSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PROTOCOL } from '../../../src/embedded/join/ipc-messages.ts';
import type { ServerOptions, SkeinServer } from '../../../src/embedded/program-api.ts';
import { nextIteration, pause, sleep } from '../../../src/env/pauses.ts';
import { builtLibrary } from '../../support/built-library.ts';
import { freePort } from '../../support/free-port.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { Opener } from './opener.ts';
import { newDirectory } from './surroundings.ts';

const { createServer, ioredisOptions, nodeRedisOptions } = await builtLibrary();
/** A long timeout, so that a loaded test machine is not mistaken for a blocked owner. */
const PATIENT = { ownerTimeout: 120_000 };
const IS_UNIX = process.platform !== 'win32';
const ABORTED = expect.objectContaining({ code: 'SKEIN_TRANSACTION_ABORTED' });
const UNKNOWN = expect.objectContaining({ code: 'SKEIN_OUTCOME_UNKNOWN' });

async function open(options: ServerOptions): Promise<SkeinServer> {
  const server = await createServer({ ...PATIENT, ...options });
  onTestFinished(() => server.close());
  return server;
}

async function pair(ofOwner: ServerOptions = {}, ofJoiner: ServerOptions = {}) {
  const dir = newDirectory();
  const owner = await Opener.open({ dir, ...ofOwner });
  const server = await open({ dir, ...ofJoiner });
  return { dir, owner, server, db: server.db };
}

const info = ({ db }: SkeinServer, name: string): string =>
  new RegExp(`^${name}:(\\w+)`, 'm').exec(String(db.call('INFO')))![1];

describe('a process that joins', () => {
  test('has the data of the owner through db, url and the adapters', async () => {
    const { owner, server, db } = await pair({ requirepass: 'secret' });
    await owner.run("db.set('k', 'of the owner')");
    const large = Buffer.alloc(3_000_000, 'x\r\n');
    db.withDatabase(3).set('large', large);
    expect(db.withDatabase(3).buffers.get('large')!.equals(large)).toBe(true);
    expect([db.get('k'), await db.async.get('k'), db.get('large')]).toEqual(['of the owner', 'of the owner', null]);
    expect(db.multi().incr('n').incr('n').exec()).toEqual([1, 2]);
    expect(() => db.incr('k')).toThrow('not an integer');
    expect(() => db.withDatabase(16).get('k')).toThrow('out of range');
    expect(await owner.run("db.get('n')")).toBe('2');

    const clients = [new Redis(server.url), new Redis({ ...ioredisOptions(server), password: 'secret' })];
    const nodeRedis = await createClient({ ...(await nodeRedisOptions(server)), password: 'secret' }).connect();
    for (const client of [...clients, nodeRedis]) expect(await client.get('n')).toBe('2');
    for (const client of clients) client.disconnect();
    nodeRedis.destroy();
    expect(String(await once(server.connect().end('GET n\r\n'), 'data'))).toMatch(/^-NOAUTH/);
    expect(inspect(server)).toBe(`SkeinServer { host: '127.0.0.1', port: ${server.port} }`);
    for (const refused of [() => server.snapshot(), () => server.clock.advance(1), async () => server.share()])
      await expect(refused()).rejects.toThrow('opened the directory first');
  });

  test('does not retry a script that returns a CLIENT ONCE error code as its own error', async () => {
    const { db } = await pair();
    const script = "redis.call('INCR', KEYS[1]) return redis.error_reply(ARGV[1])";
    for (const code of ['NOSESSION', 'SEQCONFLICT', 'OLDSEQ']) {
      expect(() => db.call('EVAL', script, 1, code, `${code} from the script`)).toThrow(`${code} from the script`);
      expect(db.get(code)).toBe('1');
    }
  });

  test('runs async calls in order, settles each separately, and completes them before close()', async () => {
    const { owner, server, db } = await pair();
    db.set('text', 'x');
    const calls = Array.from({ length: 1000 }, (_, i) => (i % 10 < 7 ? db.async.incr('n') : db.async.get('n')));
    const counts = calls.map((_, i) => 7 * Math.floor(i / 10) + Math.min((i % 10) + 1, 7));
    expect((await Promise.all(calls)).map(Number)).toEqual(counts);
    const mixed = [db.async.incr('m'), db.async.incr('text'), db.async.call('INCR', 'm', 'm'), db.async.incr('m')];
    const outcomes = await Promise.all(mixed.map((call) => call.catch(({ message }) => message)));
    expect(outcomes).toEqual([1, expect.stringMatching('not an integer'), expect.stringMatching('number of arg'), 2]);

    const blocked = db.async.blpop('never', 0).catch(({ code }) => code);
    const last = db.async.set('last', 'word');
    await Promise.all([once(server.connect(), 'close'), server.close()]);
    expect([await last, await blocked, await owner.run("db.get('last')")]).toEqual([
      'OK',
      'SKEIN_SERVER_CLOSED',
      'word',
    ]);
    expect(() => db.get('n')).toThrow('is closed');
  });

  test('can write after flush() has deleted its CLIENT ONCE session, and can delete at maxmemory', async () => {
    const { owner, server, db } = await pair();
    for (let round = 0; round < 2; round++) {
      expect(db.watch('n', (transaction) => transaction.incr('n').exec())).toEqual([1]);
      expect(await db.async.watch('n', (transaction) => transaction.incr('n').exec())).toEqual([2]);
      await server.flush();
      expect(db.incr('n')).toBe(1);
      await owner.run('server.flush()');
    }
    await owner.run("db.set('k', 1), db.async.call('CONFIG', 'SET', 'maxmemory', 1)");
    expect(() => db.set('other', 1)).toThrow('OOM');
    expect(() => db.transaction((tx) => tx.del('k') + tx.incr('other'))).toThrow('OOM');
    expect(db.transaction((tx) => tx.expire('k', 100))).toBe(1);
    expect(db.del('k')).toBe(1);
  });

  test('is rolled back at once if it is killed in a transaction', async () => {
    const { dir, db } = await pair();
    const caller = await Opener.open({ dir, ...PATIENT });
    const body = "(tx) => { tx.incr('n'); process.kill(process.pid, 'SIGKILL'); }";
    void caller.run(`db.transaction(${body}, { timeout: 3_600_000 })`);
    await caller.exited;
    expect(db.get('n')).toBe(null);
  });

  test.each([1, 2])('gets a popped element although it sends %i commands to a closed owner', async (commands) => {
    const { owner, server, db } = await pair();
    // The reply is larger than the stream's buffer, so its end waits in the kernel.
    const bytes = 180_000;
    const stream = server.connect();
    stream.write('BLPOP jobs 0\r\n');
    await waitUntil('the pop waits', () => info(server, 'blocked_clients') === '1');
    db.rpush('jobs', 'x'.repeat(bytes));
    const closing = owner.run('server.close()');
    // Where the kernel's buffer is too small for the reply, the owner waits for the reader.
    await Promise.race([closing, pause(1000)]);
    // Two corked commands are sent as a vectored write.
    stream.cork();
    for (let i = 0; i < commands; i++) stream.write('PING\r\n');
    stream.uncork();
    expect(Buffer.concat(await stream.toArray()).length).toBeGreaterThan(bytes);
    await closing;
  });

  test('fails pending calls after CLIENT KILL instead of resuming them as after a take-over', async () => {
    const { owner, server, db } = await pair();
    const messages = (await db.async.subscribe('news'))[Symbol.asyncIterator]().next();
    const ends = [messages, db.async.blpop('jobs', 0)].map((one) => one.catch(({ code }) => code));
    await waitUntil('BLPOP', () => info(server, 'blocked_clients') === '1');
    await owner.run("Promise.all(['pubsub', 'normal'].map((type) => db.async.call('CLIENT', 'KILL', 'TYPE', type)))");
    expect(await Promise.all(ends)).toEqual(['SKEIN_CONNECTION_CLOSED', 'SKEIN_CONNECTION_CLOSED']);
    expect(await db.async.incr('n')).toBe(1);
  });
});

describe('a take-over', () => {
  test.each([
    ['closes', (owner: Opener) => owner.run('server.close()'), true],
    ['gets SHUTDOWN', (owner: Opener) => owner.run("db.async.call('SHUTDOWN').catch(() => server.closed)"), true],
    ['is killed', (owner: Opener) => owner.kill(), false],
  ])('keeps data, url and subscriptions when the owner %s', async (_, end, isClean) => {
    const { dir, owner, server, db } = await pair();
    const { url } = server;
    const client = new Redis(url).on('error', () => {});
    await client.set('k', 'v');
    const messages = (await db.async.subscribe('news'))[Symbol.asyncIterator]();
    const popped = db.async.blpop('jobs', 0).catch((error) => error);
    await waitUntil('BLPOP', () => info(server, 'blocked_clients') === '1');
    await end(owner);
    expect([db.get('k'), await client.get('k'), server.url]).toEqual(['v', 'v', url]);
    client.disconnect();
    expect(info(server, 'process_id')).toBe(String(process.pid));
    await waitUntil('the subscription', () => db.publish('news', 'hello') === 1);
    expect((await messages.next()).value).toEqual({ channel: 'news', message: 'hello' });
    await (await Opener.open({ dir, ...PATIENT })).run("db.rpush('jobs', 'job'), server.close()");
    if (isClean) expect(JSON.stringify(await popped)).toMatch(/"jobs".*"job"/);
    else expect(await popped).toEqual(UNKNOWN);
    await server.close();
    expect(readdirSync(dir).filter((name) => !name.endsWith('.lock'))).toEqual(['appendonlydir']);
  });

  test('delivers an element that was popped just before the owner closed, to a process that reads late', async () => {
    const { owner, server, db } = await pair();
    const popped = db.async.blpop('jobs', 0);
    await waitUntil('BLPOP', () => info(server, 'blocked_clients') === '1');
    const closed = owner.run("db.rpush('jobs', 'x'.repeat(8e6)), server.close()");
    // Keep this thread busy while the owner stops, so that the reply, which exceeds the socket's buffer, stays unread.
    sleep(1000);
    await closed;
    expect((await popped)?.element.length).toBe(8e6);
  });

  test.each(["dieBefore('INCRBY')", "dieAfter(':1000')"])('runs a write once: %s', async (death) => {
    const { owner, db } = await pair();
    await owner.run(death);
    expect([db.incrby('n', 1000), db.get('n')]).toEqual([1000, '1000']);
    await owner.exited;
  });

  test('runs each write of a pipeline once, and no read sees a later write', async () => {
    const { owner, db } = await pair();
    await owner.run("dieAfter(':3000')");
    const add = () => db.async.incrby('n', 1000);
    expect(await Promise.all([add(), db.async.get('n'), add(), add(), add()])).toEqual([
      1000,
      '1000',
      2000,
      3000,
      4000,
    ]);
    await owner.exited;
  });

  test.each([
    ["dieBefore('INCRBY')", null, null],
    ["dieAfter(':1000')", [1000], '1000'],
  ])('runs no transaction without its WATCH: %s', async (death, results, value) => {
    const { owner, db } = await pair();
    await owner.run(death);
    expect([db.watch('n', (one) => one.incrby('n', 1000).exec()), db.get('n')]).toEqual([results, value]);
  });

  test('rolls back a transaction whose owner dies before the commit, and runs its function once', async () => {
    const { owner, db } = await pair();
    let runs = 0;
    const body = (): void => {
      runs++;
      db.incrby('n', 1000);
      owner.child.kill('SIGKILL');
      // SIGKILL is delivered asynchronously, so keep reading until the transaction aborts.
      for (;;) db.get('n');
    };
    expect(() => db.transaction(body, { timeout: 120_000 })).toThrow(ABORTED);
    expect([db.get('n'), runs, db.transaction((tx) => tx.incr('n'))]).toEqual([null, 1, 1]);
  });

  test.each([
    ['before', null],
    ['after', '1000'],
  ])('reports the true outcome of a commit if the owner dies %s the journal write', async (moment, value) => {
    const { owner, db } = await pair();
    await owner.run(`dieAtJournal('INCRBY', '${moment}')`);
    const commit = (): number => db.transaction((tx) => tx.incrby('n', 1000), { timeout: 120_000 });
    if (value === null) expect(commit).toThrow(ABORTED);
    else expect(commit()).toBe(1000);
    expect(db.get('n')).toBe(value);
  });

  test('throws an unknown-outcome error if the outcome or the reply of a call is lost', async () => {
    const first = await pair();
    await first.owner.run("dieBefore('PUBLISH')");
    expect(() => first.db.publish('news', 'hello')).toThrow(UNKNOWN);
    // The call must not fail with NOSCRIPT: the caller would then fall back to EVAL and increment twice.
    const { owner, db } = await pair();
    const sha = db.call('SCRIPT', 'LOAD', "return redis.call('INCRBY', KEYS[1], 1000)") as string;
    await owner.run("dieAfter(':1000')");
    expect(() => db.call('EVALSHA', sha, 1, 'n')).toThrow(UNKNOWN);
    expect(db.get('n')).toBe('1000');
  });

  test('does not make scan iterators miss a key', async () => {
    const { owner, db } = await pair();
    await owner.run("for (let i = 0; i < 2000; i++) db.set(String(i), '')");
    const [plain, promised] = [db.scanIterator(), db.async.scanIterator()];
    const found = [new Set(), new Set()];
    for (let i = 0; i < 1000; i++)
      [plain.next(), await promised.next()].forEach(({ value }, k) => void found[k].add(value));
    await owner.kill();
    for (const key of plain) found[0].add(key);
    for await (const key of promised) found[1].add(key);
    expect(found.map(({ size }) => size)).toEqual([2000, 2000]);
  });

  test.runIf(IS_UNIX)('by a process without the ACL users only causes a warning in rejoining processes', async () => {
    const dir = newDirectory();
    const options = { dir, user: 'reader on nopass +get ~*', ...PATIENT };
    const owner = await Opener.open(options);
    const worker = await Opener.open(options);
    worker.child.kill('SIGSTOP');
    await owner.kill();
    const script = await open({ dir });
    script.db.set('k', 'v');
    const warning = worker.run("require('node:events').once(process, 'warning').then(([{ message }]) => message)");
    worker.child.kill('SIGCONT');
    expect(await warning).toContain('another value of user');
    await script.close();
    expect(await worker.run("db.get('k')")).toBe('v');
  });

  test('keeps the settings and the port that the previous owner configured', async () => {
    const port = await freePort();
    const { dir, owner, db } = await pair({ port, maxmemory: '100mb', requirepass: 'secret' });
    const third = await Opener.open({ dir, ...PATIENT, port, maxmemory: 100 * 2 ** 20 });
    expect(await third.run('server.url')).toBe(`redis://:secret@127.0.0.1:${port}`);
    await third.kill();
    await owner.kill();
    db.set('k', 'v');
    const client = new Redis({ port, password: 'secret' });
    expect(await client.config('GET', 'maxmemory')).toEqual(['maxmemory', String(100 * 2 ** 20)]);
    client.disconnect();
  });
});

describe('a blocked owner', () => {
  /**
   * Makes the owner run a child script that joins the directory. The owner waits for the child synchronously, which
   * blocks the owner's event loop.
   */
  const runScript = (owner: Opener, dir: string, ownerTimeout: number): Promise<unknown> => {
    const script = `require(process.argv[1]).createServer(${JSON.stringify({ dir, ownerTimeout })})
      .then((server) => (console.log(server.db.incr('n')), server.close()), ({ message }) => console.log(message))`;
    return owner.run(
      `String(require('node:child_process').execFileSync(process.execPath, ['-e', ${JSON.stringify(script)}, library]))`,
    );
  };

  test('causes a timeout error that recommends ownThread, and ownThread avoids the timeout', async () => {
    const [dir, other] = [newDirectory(), newDirectory()];
    expect(await runScript(await Opener.open({ dir }), dir, 100)).toMatch(/not responded for 100 ms.*ownThread/);
    expect(await runScript(await Opener.open({ dir: other, ownThread: true }), other, PATIENT.ownerTimeout)).toBe(
      '1\n',
    );
  });

  test.runIf(IS_UNIX)('makes sync and async calls fail, keeps its lock, and serves again when resumed', async () => {
    const { owner, server, db } = await pair({}, { ownerTimeout: 3000 });
    await db.async.set('k', 'v');
    db.set('n', 0);
    owner.child.kill('SIGSTOP');
    const promises = [db.async.get('k'), db.async.del('k')].map((one) => one.catch(({ code }) => code));
    expect(() => db.incr('n')).toThrow(UNKNOWN);
    expect(await Promise.all(promises)).toEqual(['SKEIN_OWNER_TIMEOUT', 'SKEIN_OWNER_TIMEOUT']);
    owner.child.kill('SIGCONT');
    await owner.run('0');
    expect([db.get('k'), info(server, 'process_id')]).toEqual(['v', String(owner.child.pid)]);
  });

  test.runIf(IS_UNIX)('makes all pending calls time out together with the first one', async () => {
    const { owner, db } = await pair({}, { ownerTimeout: 3000 });
    await db.async.get('k');
    owner.child.kill('SIGSTOP');
    const codes: string[] = [];
    // Each database uses a separate connection.
    const calls = [0, 1, 2].map((one) => db.async.withDatabase(one).get('k'));
    for (const call of calls) call.catch(({ code }) => codes.push(code));
    await Promise.allSettled([calls[0]]);
    await nextIteration();
    owner.child.kill('SIGCONT');
    expect(codes).toEqual(calls.map(() => 'SKEIN_OWNER_TIMEOUT'));
  });
});

describe('who may open', () => {
  test('the openers of one thread share a server until the last closes', async () => {
    const dir = newDirectory();
    const [first, second] = await Promise.all([open({ dir }), open({ dir })]);
    first.db.set('k', 'v');
    await Promise.all([first.close(), first.close(), first.closed]);
    expect(second.db.get('k')).toBe('v');
    const [, third] = await Promise.all([second.close(), open({ dir })]);
    expect(third.db.get('k')).toBe('v');
  });

  test('the skein program cannot open a directory that an application uses', async () => {
    const servers = new ServerGroup();
    const directory = newDirectory();
    onTestFinished(() => servers.removeAll());
    const start = {
      command: SKEIN,
      directory,
      options: { appendonly: 'yes' },
      skeinOptions: { workers: 1, shards: 1 },
    };
    await open({ dir: directory });
    const refused = servers.add(await ServerProcess.spawn(start));
    expect(await refused.ready()).toBe(false);
    expect(refused.log()).toContain('in use by another server');
  });

  test.runIf(IS_UNIX)('the IPC server rejects a client that has not written to the directory', async () => {
    const { dir, db } = await pair();
    const ipcPath = join(dir, readdirSync(dir).find((name) => name.endsWith('.ipc'))!);
    const answerTo = async (...lines: unknown[]): Promise<string> => {
      const socket = net
        .connect(ipcPath)
        .end(`${lines.map((line) => `${JSON.stringify(line)}\n`).join('')}SET k v\r\n`);
      return Buffer.concat(await socket.toArray().catch(() => [])).toString();
    };
    for (const line of [null, 7, { kind: 'db' }, { kind: 'client', token: '' }, 'x'.repeat(2 ** 21)])
      expect(await answerTo(line)).toBe('');
    const request = { kind: 'join', protocol: PROTOCOL };
    expect(await answerTo(request, { kind: 'proved', thread: '', settings: [] })).toContain('requires write access');
    expect(await answerTo({ ...request, protocol: 0 })).toContain('version');
    expect(db.get('k')).toBe(null);
  });

  test.runIf(process.getuid?.() === 0).each([
    [0o755, false],
    [0o1777, false],
    [0o777, true],
  ])('with directory mode %i, another OS user can join: %s', async (mode, joins) => {
    const dir = newDirectory();
    chmodSync(dir, mode);
    await Opener.open({ dir });
    const stranger = await Opener.start();
    // The unprivileged user may be unable to read the library's files, so load them by starting a server before
    // setuid().
    await stranger.run(
      'createServer({ ownThread: true }).then((one) => one.close()).then(() => process.setuid(65534))',
    );
    const opening = stranger.open({ dir, ...PATIENT });
    await (joins ? opening : expect(opening).rejects.toThrow('no permission to connect'));
  });
});
