/** Checks that the byte count of each memory rule is exact after every command. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { MemoryRules } from '../../../../../src/engine/api/rules/memory-rules.ts';
import { countByRules } from '../../../../../src/server/persistence/memory-rule-switch.ts';
import { InProcess } from '../../../commands/in-process.ts';

const TEXTS = [
  'a:* 0 noeviction b:* 0 noeviction',
  'db:1 0 noeviction a:* 0 noeviction * 0 noeviction',
  'b:* 0 noeviction db:0 0 noeviction',
];
const DATABASES = 3;

/** Returns the bytes per rule by adding up all keys. */
function recount(server: InProcess, text: string): number[] {
  const { rules } = new MemoryRules(text);
  const all = new MemoryRules(text);
  const bytes = rules.map(() => 0);
  for (const ks of server.access.spaces) {
    for (let db = 0; db < DATABASES; db++) {
      ks.forEach(db, (h) => {
        ks.key(h);
        const rule = all.ruleOf(db, ks.kBuf, ks.kStart, ks.kEnd);
        if (rule >= 0) bytes[rule] += ks.memoryOf(h, 0);
      });
    }
  }
  return bytes;
}

function accounts(server: InProcess, text: string): number[] {
  return new MemoryRules(text).rules.map((_, rule) =>
    server.access.spaces.reduce((sum, ks) => sum + ks.accounts.bytesOf(rule), 0),
  );
}

function freeDeletedValues(server: InProcess): void {
  server.run('PING');
  for (const ks of server.access.spaces) while (ks.values.objectsPending > 0) ks.freeDropped(1000);
}

/** Generates keys for all rules. The type is part of the name, so that most commands find the type they need. */
const typed = (type: string): fc.Arbitrary<string> =>
  fc.tuple(fc.constantFrom('a', 'b', 'c'), fc.integer({ min: 0, max: 1 })).map(([name, i]) => `${name}:${type}${i}`);
const [string, list, set, sorted, hash, stream, counted] = ['1', 'l', 's', 'z', 'h', 'x', 'p'].map(typed);
const key = fc.oneof(string, list, set, sorted, hash, stream, counted);
const member = fc.oneof(
  { weight: 8, arbitrary: fc.integer({ min: 0, max: 160 }).map((i) => `m${i}`) },
  fc.integer({ min: 0, max: 300 }).map(String),
  fc.constantFrom(300, 5000, 70_000).map((bytes) => 'x'.repeat(bytes)),
);
const members = fc.array(member, { minLength: 1, maxLength: 200 });
const db = fc.integer({ min: 0, max: DATABASES - 1 });
const fixed = fc.constant;
const words = (...parts: fc.Arbitrary<string | number | (string | number)[]>[]): fc.Arbitrary<(string | number)[]> =>
  fc.tuple(...parts).map((all) => all.flat());
const scored = members.map((all) => all.flatMap((one, i) => [i, one]));
const fields = members.map((all) => all.flatMap((one) => [one.slice(0, 100), one]));
const count = fc.integer({ min: 1, max: 150 });

const command = fc.oneof(
  words(fixed('SET'), key, member),
  words(fixed('SET'), string, member, fixed('PX'), fixed(500)),
  words(fixed('APPEND'), string, member),
  words(fixed('SETRANGE'), string, fc.integer({ min: 0, max: 9000 }), member),
  words(fixed('MSET'), string, member, string, member, string, member),
  words(fixed('BITOP'), fixed('OR'), string, string, string),
  words(fc.constantFrom('DEL', 'UNLINK'), key, key),
  words(fc.constantFrom('RPUSH', 'LPUSH'), list, members),
  words(fc.constantFrom('LPOP', 'RPOP'), list, count),
  words(fixed('LMOVE'), list, list, fc.constantFrom('LEFT', 'RIGHT'), fixed('RIGHT')),
  words(fixed('LMPOP'), fixed(2), list, list, fixed('LEFT'), fixed('COUNT'), count),
  words(fixed('SORT'), fc.oneof(list, set), fixed('ALPHA'), fixed('STORE'), list),
  words(fixed('SADD'), set, members),
  words(fixed('SREM'), set, members),
  words(fixed('SPOP'), set, count),
  words(fixed('SMOVE'), set, set, member),
  words(fc.constantFrom('SUNIONSTORE', 'SDIFFSTORE', 'SINTERSTORE'), set, set, set),
  words(fixed('PFADD'), counted, members),
  words(fixed('PFMERGE'), counted, counted, counted),
  words(fixed('ZADD'), sorted, scored),
  words(fixed('ZPOPMIN'), sorted, count),
  words(fc.constantFrom('ZUNIONSTORE', 'ZINTERSTORE', 'ZDIFFSTORE'), sorted, fixed(2), sorted, sorted),
  words(fixed('ZRANGESTORE'), sorted, sorted, fixed(0), fixed(100)),
  words(fixed('HSET'), hash, fields),
  words(fixed('HPEXPIRE'), hash, fixed(700), fixed('FIELDS'), fixed(2), member, member),
  words(fixed('HDEL'), hash, members),
  words(fixed('XADD'), stream, fixed('MAXLEN'), fixed(50), fixed('*'), fields),
  words(
    fixed('XREADGROUP'),
    fixed('GROUP'),
    fixed('g'),
    fixed('c'),
    fixed('STREAMS'),
    stream,
    stream,
    fixed('>'),
    fixed('>'),
  ),
  words(fc.constantFrom('RENAME', 'RENAMENX'), key, key),
  words(fixed('RENAME'), set, set),
  words(fixed('COPY'), key, key, fixed('DB'), db, fixed('REPLACE')),
  words(fixed('MOVE'), key, db),
  fc.oneof(
    words(fixed('SWAPDB'), db, db),
    words(fixed('SELECT'), db),
    words(fixed('FLUSHDB'), fc.constantFrom('SYNC', 'ASYNC')),
  ),
  words(fixed('PEXPIRE'), key, fixed(300)),
  words(fixed('PERSIST'), key),
  words(fixed('GET'), string),
  words(
    fixed('EVAL'),
    fixed("redis.call('SET', KEYS[1], ARGV[1]) return redis.call('DEL', KEYS[2])"),
    fixed(2),
    key,
    key,
    member,
  ),
  // This script changes an undeclared key, so its changes are undone and it restarts.
  words(
    fixed('EVAL'),
    fixed("redis.call('RPUSH', KEYS[1], ARGV[1]) return redis.call('DEL', ARGV[2])"),
    fixed(1),
    list,
    member,
    key,
  ),
);

/** Creates some keys of each type in each database. */
function seed(server: InProcess): void {
  const some = Array.from({ length: 150 }, (_, i) => `m${i}`);
  for (let db = DATABASES - 1; db >= 0; db--) {
    server.run('SELECT', db);
    for (const name of ['a', 'b', 'c']) {
      for (let i = 0; i < 2; i++) {
        server.run('SET', `${name}:1${i}`, 'x'.repeat(6000));
        server.run('RPUSH', `${name}:l${i}`, ...some);
        server.run('SADD', `${name}:s${i}`, ...some);
        server.run('ZADD', `${name}:z${i}`, ...some.flatMap((one, i) => [i, one]));
        server.run('HSET', `${name}:h${i}`, ...some, ...some);
        server.run('PFADD', `${name}:p${i}`, ...some);
        server.run('XGROUP', 'CREATE', `${name}:x${i}`, 'g', 0, 'MKSTREAM');
      }
    }
  }
}

test('after random commands each rule counts exactly the bytes of its keys, also when the rules change', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(command, fc.integer({ min: 0, max: 100 })), { minLength: 30, maxLength: 150 }),
      fc.integer({ min: 1, max: 3 }),
      fc.constantFrom(...TEXTS),
      fc.constantFrom(...TEXTS),
      (commands, shards, first, second) => {
        const server = new InProcess({ shards, databases: DATABASES });
        server.access.snapshotMemory.setBound(256 * 2 ** 20);
        seed(server);
        countByRules(server.access, first);
        let text = first;
        for (const [i, [line, ms]] of commands.entries()) {
          server.nowMs += ms;
          // During a snapshot, freed memory stays in use.
          if (i === 20) for (const snapshot of server.access.snapshots) snapshot.begin();
          if (i === 50) for (const snapshot of server.access.snapshots) snapshot.end();
          if (i === 60) countByRules(server.access, (text = second));
          server.run(...line);
          freeDeletedValues(server);
          expect(accounts(server, text), JSON.stringify(line).slice(0, 200)).toEqual(recount(server, text));
        }
      },
    ),
    { numRuns: 60 },
  );
});
