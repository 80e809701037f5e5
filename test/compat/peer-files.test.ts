/**
 * Skein must start with the configuration files and ACL files of Redis 8.8 and Valkey 9.1, and interpret them
 * identically.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { missingFeatureOf, parseAlone } from '../../src/config/setting.ts';
import { Refusal } from '../../src/config/settings-codec.ts';
import { settingByName } from '../../src/config/settings-table.ts';
import { decodeReply, type Reply, ReplyError } from '../support/reply-reader.ts';
import type { RespClient } from '../support/resp-client.ts';
import { referenceServer, SKEIN } from '../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../support/server-process.ts';
import { InProcess } from '../unit/commands/in-process.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const REDIS = referenceServer('redis-8.8');
const VALKEY = referenceServer('valkey-9.1');

/**
 * Settings that operators rely on for security or data safety. Skein must either implement each one or fail to start,
 * but never ignore it.
 */
const PROTECTS =
  /^(tls-(?!session-cache-size)|acl|enable-.*-(command|configs)|protected-mode|bind|unixsocket|min-(replicas|slaves)|maxmemory|hide-|import-mode|hash-seed|rdma-port|cluster-(announce|databases)|append|.*(pass|auth|user)$)/;

/** Valkey 9.1.0 does not check the ACL permission for the database from which these commands read keys. */
const UNCHECKED = ['move', 'copy', 'cluster|getkeysinslot', 'cluster|countkeysinslot'];

const PEERS = [
  {
    name: 'Redis 8.8',
    command: REDIS,
    obeyed: [
      'hide-user-data-from-log yes',
      'repl-diskless-load flushdb',
      'masterauth secret',
      'tls-auth-clients-user CN',
    ],
    ignored: ['array-sparse-kmax 20', 'lookahead 4', 'repl-rdb-channel no'],
    fixed: 'cluster-slot-stats-enabled "cpu net"',
    rules: '~app:* +@all -@array -arset +vsim',
  },
  {
    name: 'Valkey 9.1',
    command: VALKEY,
    obeyed: ['availability-zone west', 'repl-diskless-load flush-before-load', 'primaryauth secret', 'log-format json'],
    ignored: ['prefetch-batch-max-size 4', 'dual-channel-replication-enabled yes'],
    fixed: 'hide-user-data-from-log yes',
    rules: '~app:* db=0,1 +@all -client|import-source (~* +get +select db=2)',
  },
];

/** Returns ACL LIST without the default rule `alldbs`. Skein omits that rule, because Redis could not parse it. */
async function usersOf(client: RespClient): Promise<string[]> {
  return ((await client.must('ACL', 'LIST')) as string[]).map((line) => line.replaceAll(' alldbs', ''));
}

describe.skipIf(REDIS === null || VALKEY === null).each(PEERS)(
  '$name',
  ({ command, obeyed, ignored, fixed, rules }) => {
    let peer: ServerProcess;
    let theirs: RespClient;
    let settings: [name: string, value: string][];
    beforeAll(async () => {
      peer = await servers.start({ command: command!, config: fixed });
      theirs = await peer.connect();
      const flat = (await theirs.must('CONFIG', 'GET', '*')) as string[];
      settings = flat.flatMap((name, i) => (i % 2 === 0 ? [[name, flat[i + 1]] as [string, string]] : []));
      await theirs.must('ACL', 'SETUSER', 'app', 'on', '>secret', ...rules.split(' '));
    });

    test('each setting is known, its default is accepted, and no protective setting is ignored', () => {
      expect(settings.length).toBeGreaterThan(200);
      const faults = settings.flatMap(([name, text]) => {
        const setting = settingByName(name);
        if (setting === undefined) return `${name} is unknown`;
        const value = parseAlone(setting, setting.name === 'replicaof' ? 'no one' : text);
        const refusal = value instanceof Refusal ? value.reason : missingFeatureOf(setting, value);
        if (refusal !== null) return `${name}: ${refusal}`;
        return PROTECTS.test(name) && !setting.implemented && !setting.missingFeature ? `${name} is ignored` : [];
      });
      expect(faults).toEqual([]);
    });

    test('each value of an enum setting is accepted', async () => {
      const choices = settings.filter(([name]) => settingByName(name)?.codec.kind === 'number');
      const errors = await theirs.pipeline(choices.map(([name]) => ['CONFIG', 'SET', name, '?']));
      const lines = choices.flatMap(([name], i) => {
        const words = /one of the following: (.*)/.exec((errors[i] as ReplyError).message)?.[1].split(', ') ?? [];
        return words.map((word) => ({ name, word }));
      });
      expect(lines.length).toBeGreaterThan(40);
      const refused = lines.filter(({ name, word }) => parseAlone(settingByName(name)!, word) instanceof Refusal);
      expect(refused).toEqual([]);
    });

    test('each command and category can be named in an ACL rule', async () => {
      const [commands, categories] = (await theirs.pipeline([
        ['COMMAND', 'LIST'],
        ['ACL', 'CAT'],
      ])) as string[][];
      const skein = new InProcess();
      const names = [...commands, ...categories.map((name) => `@${name}`)];
      expect(names.filter((name) => skein.run('ACL', 'SETUSER', 'u', 'reset', `-${name}`) !== '+OK\r\n')).toEqual([]);
    });

    test("Skein loads the settings and users of the peer's CONFIG REWRITE file, and logs ignored ones", async () => {
      for (const line of [...obeyed, ...ignored]) await theirs.must('CONFIG', 'SET', ...line.split(' '));
      await theirs.must('CONFIG', 'REWRITE');
      const skein = await servers.start({
        command: SKEIN,
        config: readFileSync(join(peer.directory, 'server.conf'), 'utf8'),
      });
      const ours = await skein.connect();
      for (const [name, value] of obeyed.map((line) => line.split(' ')))
        expect(await ours.must('CONFIG', 'GET', name)).toEqual([name, value]);
      expect(await usersOf(ours)).toEqual(await usersOf(theirs));
      const named = /Settings without effect in this version: ([a-z, -]+)/.exec(skein.log())![1].split(', ');
      expect(named.sort()).toEqual(ignored.map((line) => line.split(' ')[0]).sort());
    });

    test('Skein loads an ACL file that the peer saved, and the peer loads the one that Skein saves', async () => {
      const aclfile = join(peer.directory, 'users.acl');
      writeFileSync(aclfile, `user app on >secret ${rules}\n`);
      const saver = await (await servers.start({ command: command!, options: { aclfile } })).connect();
      await saver.must('ACL', 'SAVE');
      const expected = await usersOf(saver);
      const ours = await (await servers.start({ command: SKEIN, options: { aclfile } })).connect();
      expect(await usersOf(ours)).toEqual(expected);
      await ours.must('ACL', 'SAVE');
      await saver.must('ACL', 'LOAD');
      expect(await usersOf(saver)).toEqual(expected);
    });
  },
);

test.skipIf(REDIS === null)('the redis.conf of Redis 8.8 starts Skein', async () => {
  const shipped = readFileSync(join(REDIS!.program, '../../etc/redis.conf'), 'utf8');
  // Remove `dir` and `pidfile`, which point into the directories of the Redis installation.
  const skein = await servers.start({ command: SKEIN, config: shipped.replace(/^(dir|pidfile) .*$/gm, '') });
  expect(skein.log()).not.toContain('without effect');
});

describe.skipIf(VALKEY === null)('per-database ACL permissions match those of Valkey', () => {
  const skein = new InProcess();
  let valkey: RespClient;
  beforeAll(async () => {
    valkey = await (await servers.start({ command: VALKEY! })).connect();
  });

  const plain = (reply: Reply): unknown => (reply instanceof ReplyError ? reply.message : reply);
  async function compare(lines: readonly string[][]): Promise<void> {
    const theirs = await valkey.pipeline(lines);
    const ours = lines.map((words) => decodeReply(Buffer.from(skein.run(...words), 'latin1')));
    const shown = (replies: Reply[]) => replies.map((reply, i) => [lines[i].join(' '), plain(reply)]);
    expect(shown(ours)).toEqual(shown(theirs));
  }

  test('the same commands require permission for the selected database', async () => {
    const names = ((await valkey.must('COMMAND', 'LIST')) as string[]).sort();
    const lines = names.flatMap((name) => {
      const command = skein.server.commands.byId.find(({ fullName }) => fullName === name);
      if (command === undefined || command.isContainer || UNCHECKED.includes(name)) return [];
      const words = name.split('|');
      return [['ACL', 'DRYRUN', 'u', ...words, ...Array(Math.abs(command.spec.arity) - words.length).fill('1')]];
    });
    expect(lines.length).toBeGreaterThan(350);
    await compare([['ACL', 'SETUSER', 'u', 'reset', '~*', '&*', '+@all', 'db=1'], ...lines]);
  });

  test('random ACL rules give the same replies to ACL GETUSER and ACL DRYRUN', async () => {
    const existing = fc.constantFrom('0', '1', '2', '15');
    const db = fc.oneof(existing, fc.constantFrom('1', '16'));
    const odd = fc.constantFrom('', 'x', '-1', '+1', '01', '2147483647', '2147483648');
    const list = fc.array(fc.oneof({ weight: 9, arbitrary: db }, odd), { minLength: 1, maxLength: 3 });
    const own = fc.oneof(
      list.map((numbers) => `db=${numbers}`),
      fc.constantFrom('alldbs', 'resetdbs', 'DB=1', '+@all', '+get', '+select', '-swapdb', '~a', 'allkeys'),
    );
    const rule = fc.oneof(
      own,
      own,
      fc.array(own, { maxLength: 3 }).map((rules) => `(${rules.join(' ')})`),
    );
    await fc.assert(
      fc.property(fc.array(rule, { maxLength: 8 }), db, existing, existing, async (rules, selected, a, b) => {
        const tried = ['get a', 'get b', 'ping', 'flushdb', 'flushall', `select ${selected}`, `swapdb ${a} ${b}`];
        await compare([
          ['ACL', 'SETUSER', 'u', 'reset', '(db=3)'],
          ...rules.map((one) => ['ACL', 'SETUSER', 'u', one]),
          ['ACL', 'GETUSER', 'u'],
          ...tried.map((line) => ['ACL', 'DRYRUN', 'u', ...line.split(' ')]),
        ]);
      }),
      { numRuns: 300 },
    );
  });
});
