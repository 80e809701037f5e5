/** Tests the safety checks of `skein migrate`: what it reports, when it aborts, and that it never prints passwords. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { sealed, TAIL_BYTES } from '../../support/module-payloads.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { TerminalProgram } from '../../support/terminal-program.ts';
import { FILES, tlsOptions } from '../../support/tls-server.ts';
import { PEER_PROGRAMS, REDIS_7, REDIS_8, relayTo, skein, urlOf } from './moved-data.ts';

const PASSWORD = 'se/cr@et-of-the-source';
const WITHOUT_USERS = ['--accept-missing', 'users'];

describeWith([...PEER_PROGRAMS, 'python3'], 'skein migrate', () => {
  const servers = new ServerGroup();
  let redis: ServerProcess;
  let own: ServerProcess;
  let [atRedis, atOwn]: RespClient[] = [];
  let tlsPort = 0;

  const asUser = (user: string, port = redis.port): string =>
    `redis://${user}:${encodeURIComponent(PASSWORD)}@127.0.0.1:${port}`;
  const moveIn = (from: string, ...args: string[]) =>
    skein('migrate', '--from', from, '--to', urlOf(own), ...WITHOUT_USERS, ...args);

  /** Adds a value that Skein cannot read: a vector set with another projection matrix than REDUCE creates. */
  async function addForeignKey(): Promise<void> {
    await atRedis.must('VADD', 'foreign', 'REDUCE', 1, 'VALUES', 4, 1, 2, 3, 5, 'e');
    const body = Buffer.from(String(await atRedis.must('DUMP', 'foreign')), 'latin1').subarray(0, -TAIL_BYTES);
    body.writeFloatLE(0.3, body.indexOf(Buffer.from(new Float32Array(4).fill(0.5).buffer)));
    await atRedis.must('RESTORE', 'foreign', 0, sealed(body), 'REPLACE');
  }

  beforeAll(async () => {
    const tls = await tlsOptions();
    tlsPort = tls['tls-port'];
    [redis, own] = await Promise.all([
      servers.start({ command: REDIS_8.command, options: { 'maxmemory-policy': 'allkeys-lru' } }),
      servers.start({ command: SKEIN, options: { ...tls, workers: 1 } }),
    ]);
    [atRedis, atOwn] = [await redis.connect(), await own.connect()];
    const user = (name: string, ...rules: string[]) =>
      atRedis.must('ACL', 'SETUSER', name, 'on', `>${PASSWORD}`, '~*', '+@all', ...rules);
    await user('mover');
    await user('cloud', '-@admin', '-memory');
  });
  beforeEach(async () => {
    for (const client of [atRedis, atOwn])
      await client.pipeline([['CLIENT', 'UNPAUSE'], ['REPLICAOF', 'NO', 'ONE'], ['FLUSHALL']]);
    await atRedis.must('MSET', 'a', 1, 'b', 2);
  });
  afterAll(() => servers.removeAll());

  test('reports all obstacles and what does not move, and changes nothing', async () => {
    await addForeignKey();
    await atRedis.call('CLUSTER', 'MIGRATION', 'STATUS', 'ALL');
    await atRedis.must('SCRIPT', 'LOAD', 'return 1');
    await atOwn.must('SET', 'mine', 1);
    const { code, text } = await skein('migrate', '--from', asUser('mover'), '--to', urlOf(own), '--hand-over');
    expect(code).toBe(1);
    for (const part of [
      'commands that the target lacks: cluster|migration',
      'maxmemory-policy is "allkeys-lru" at the source, and "noeviction" at the target',
      '2 users of the source: "cloud", "mover"',
      'cached 1 script',
      'The target has 1 key. --replace deletes them.',
      '"foreign" in database 0 (vectorset: ',
      'Nothing was changed.',
    ])
      expect(text.replace(/\n +/g, ' ')).toContain(part);
    // This Redis loads only the vector sets module, which Skein has built in, so no module warning is expected.
    expect(text).not.toContain('modules are not built');
    expect(await atOwn.must('KEYS', '*')).toEqual(['mine']);
    expect(await atRedis.must('INFO', 'stats')).toContain('sync_full:0');
  });

  test('refuses to move JSON documents to a server without that module', async () => {
    await atOwn.must('JSON.SET', 'doc', '$', '{}');
    const { code, text } = await skein('migrate', '--from', urlOf(own), '--to', urlOf(redis), '--replace');
    expect(code).toBe(1);
    expect(text.replace(/\n +/g, ' ')).toContain('cannot read the type of 1 key: "doc" in database 0 (ReJSON-RL).');
    expect(await atRedis.must('DBSIZE')).toBe(2);
  });

  test("replicates with a password, skips unknown types, prompts, and restores the target's settings", async () => {
    await addForeignKey();
    const args = ['migrate', '--from', asUser('mover'), ...WITHOUT_USERS];
    const terminal = new TerminalProgram(
      SKEIN.program,
      [...SKEIN.args, ...args, '--to', urlOf(own), '--skip-unknown-types'],
      {},
    );
    const shown = await terminal.shows('hand over now?');
    expect(shown).toMatch(/Comparing \[#+\] 100%[\s\S]*Left out.*\n {2}"foreign" in database 0 \(vectorset: /);
    expect(shown).not.toContain('et-of-the');
    await atRedis.must('SET', 'late', 3);
    await terminal.type('y\n', 'Handed over');
    expect(await terminal.exit).toBe(0);
    expect(await atOwn.must('MGET', 'a', 'late')).toEqual(['1', '3']);
    const settings = await atOwn.pipeline(['masterauth', 'skip-unknown-types'].map((name) => ['CONFIG', 'GET', name]));
    expect(settings).toEqual([
      ['masterauth', ''],
      ['skip-unknown-types', 'no'],
    ]);
  });

  test('refuses the handover if the replica differs, and leaves the source writable', async () => {
    await atRedis.must('HSETEX', 'h', 'PXAT', 4e12, 'FIELDS', 1, 'f', 'v');
    expect((await moveIn(urlOf(redis))).text).toContain('All are equal');
    await atOwn.must('CONFIG', 'SET', 'replica-read-only', 'no');
    await atOwn.pipeline([
      ['SET', 'a', 'other'],
      ['DEL', 'b'],
      ['SET', 'extra', 1],
      ['HPEXPIREAT', 'h', 4e12 + 1, 'FIELDS', 1, 'f'],
    ]);
    const { code, text } = await moveIn(urlOf(redis), '--hand-over');
    expect([code, text]).toEqual([1, expect.stringContaining('differs from the source in 4 keys')]);
    expect(await atRedis.must('SET', 'goes', 'on')).toBe('OK');
    expect(await atOwn.must('INFO', 'replication')).toContain('role:slave');
  });

  test('falls back to SCAN without PSYNC, CONFIG and CLIENT PAUSE, and detects writes in the handover', async () => {
    await atRedis.must('EVAL', "for i = 1, 200 do redis.call('SET', i, i) end", 0);
    expect((await moveIn(asUser('cloud'), '--check')).text).toMatch(
      /scan, because the source forbids PSYNC[\s\S]*Add --no-pause/,
    );
    // Inject a write during the handover, which is the only phase that sends EXISTS.
    const port = await relayTo(redis, 'EXISTS', () => atRedis.must('INCR', 'a'));
    const disturbed = await moveIn(asUser('cloud', port), '--hand-over', '--no-pause');
    expect([disturbed.code, disturbed.text]).toEqual([1, expect.stringContaining('The source accepted writes')]);
    const { code, text } = await moveIn(asUser('cloud'), '--hand-over', '--no-pause', '--replace');
    expect(code, text).toBe(0);
    expect(await atOwn.must('DBSIZE')).toBe(await atRedis.must('DBSIZE'));
  });

  test('a migration over TLS to Redis 7.0 needs --accept-losses if hash fields have expiry times', async () => {
    const old = await servers.start({ command: REDIS_7.command });
    await atOwn.must('HSETEX', 'h', 'PXAT', 4e12, 'FIELDS', 1, 'f', 'v');
    const tls = ['--cacert', FILES.authority.cert, '--cert', FILES.client.cert, '--key', FILES.client.key];
    const args = ['migrate', '--from', `rediss://localhost:${tlsPort}`, '--to', urlOf(old), '--hand-over', ...tls];
    expect(await skein(...args)).toEqual({ code: 1, text: expect.stringContaining('--accept-losses') });
    expect(await skein(...args, '--accept-losses')).toEqual({
      code: 0,
      text: expect.stringContaining('entries\n  "h" in database 0\n'),
    });
    expect(await (await old.connect()).must('HGET', 'h', 'f')).toBe('v');
    // The source still refuses Redis 7.0 as a replica, but not a target that announces its version.
    await atOwn.must('CLIENT', 'UNPAUSE');
    const back = ['--from', urlOf(own), '--to', urlOf(redis), '--replace', '--method', 'replica', ...WITHOUT_USERS];
    expect(await skein('migrate', ...back)).toEqual({ code: 0, text: expect.stringContaining('All are equal') });
  });

  /** Starts a target in which a cached script leaves 2 MB for data. The preflight checks do not foresee that. */
  async function startCrowded(): Promise<ServerProcess> {
    const options = { maxmemory: '8mb', 'maxmemory-policy': 'allkeys-random' };
    const small = await servers.start({ command: REDIS_7.command, options });
    await (await small.connect()).must('SCRIPT', 'LOAD', `return 1 --${'x'.repeat(5e6)}`);
    return small;
  }

  test('does not hand over to a target that evicts', async () => {
    const small = await startCrowded();
    await atOwn.must('EVAL', "for i = 1, 5000 do redis.call('SETRANGE', i, 1000, 'x') end", 0);
    const { code, text } = await skein(
      'migrate',
      '--from',
      urlOf(own),
      '--to',
      urlOf(small),
      '--method',
      'scan',
      '--hand-over',
    );
    expect([code, text]).toEqual([1, expect.stringMatching(/The target (is evicting keys|differs)/)]);
    expect(await atOwn.must('INCR', 'goes on')).toBe(1);
  });

  test('does not promote a target whose data exceeds its maxmemory and would be evicted', async () => {
    const small = await startCrowded();
    await atOwn.must('EVAL', "for i = 1, 50 do redis.call('SETRANGE', i, 100000, 'x') end", 0);
    const { code, text } = await skein('migrate', '--from', urlOf(own), '--to', urlOf(small), '--hand-over');
    expect([code, text]).toEqual([1, expect.stringMatching(/Method\n {2}replica[\s\S]*Raise its maxmemory/)]);
    expect(await (await small.connect()).must('DBSIZE')).toBe(50);
    await small.kill();
  });

  test('--replace deletes nothing if the servers are swapped, or the source was handed over before', async () => {
    const moveOut = () => skein('migrate', '--from', urlOf(own), '--to', urlOf(redis), '--replace', '--hand-over');
    expect(await moveOut()).toEqual({ code: 1, text: expect.stringContaining('swapped?') });
    await atOwn.must('SET', 'old', 1);
    await atOwn.must('CLIENT', 'PAUSE', 3_600_000, 'WRITE');
    expect(await moveOut()).toEqual({ code: 1, text: expect.stringContaining('paused as after a hand-over') });
    expect(await atRedis.must('MGET', 'a', 'b')).toEqual(['1', '2']);
  });

  test('errors show no password', async () => {
    const bare = await servers.start({ command: REDIS_7.command, options: { 'rename-command': ['AUTH', 'other'] } });
    const { code, text } = await moveIn(`redis://:${'hidden'.repeat(40)}@127.0.0.1:${bare.port}`);
    expect([code, text]).toEqual([1, "The source has refused AUTH: ERR unknown command 'AUTH'\n"]);
  });
});
