/** Compares random pipelines with the same commands sent one by one, to a second server. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { setHistoryRules } from '../../../../../src/engine/api/rules/history-rules.ts';
import { DURABILITY_RULES, setRulesText } from '../../../../../src/storage/shard/rules-text.ts';
import { type InProcess, WITH_DEBUG } from '../../../commands/in-process.ts';
import { type Command, Pipelines } from './pipelines.ts';

/** A value above 64 KiB is pinned, and copied into the reply after the latches are released. */
const LARGE = 'L'.repeat(70_000);
const key = fc.constantFrom('a', 'b', 'c', 'd', '{a}1', '{b}1', 'large', 'fields');
const word = fc.constantFrom('1', '3', 'x', '-3', 'y'.repeat(70));
const keys = fc.array(key, { minLength: 1, maxLength: 4 });
const named = (...names: string[]) => fc.constantFrom(...names);

const read = fc.tuple(named('GET', 'STRLEN', 'PTTL', 'LLEN', 'HGETALL', 'TYPE', 'EXISTS'), key);
const singleKey: fc.Arbitrary<Command> = fc.oneof(
  read,
  fc.tuple(named('INCR', 'LPOP', 'GETDEL', 'DEL', 'PERSIST'), key),
  fc.tuple(named('SET', 'GETSET', 'APPEND', 'RPUSH', 'SADD', 'HGET', 'PEXPIRE', 'INCRBYFLOAT', 'MOVE'), key, word),
  fc.tuple(named('HSET', 'LSET', 'ZADD', 'PSETEX', 'SETRANGE'), key, word, word),
);
const multiKey: fc.Arbitrary<Command> = fc.oneof(
  fc.tuple(named('MGET', 'DEL', 'UNLINK', 'EXISTS', 'TOUCH', 'MSET'), keys).map(([name, rest]) => [name, ...rest]),
  fc.tuple(named('MSET'), key, word, key, word, key, word),
  fc.tuple(named('SMOVE'), key, key, word),
);
const unbatched: fc.Arbitrary<Command> = fc.oneof(
  fc.tuple(named('SET'), key, fc.constantFrom('z'.repeat(1100), LARGE)),
  fc.tuple(named('RENAME'), key, key),
  fc.constantFrom(['PING'], ['NONSENSE'], ['GET'], ['SELECT', '1'], ['SELECT', '0'], ['CLIENT', 'REPLY', 'SKIP']),
  fc.constantFrom(['MULTI'], ['EXEC'], ['EXEC'], ['DISCARD']),
);
const weighted = (weight: number, arbitrary: fc.Arbitrary<Command>) => ({ weight, arbitrary });
const transaction = fc
  .array(fc.oneof(weighted(20, singleKey), weighted(5, multiKey), weighted(1, unbatched)), { maxLength: 6 })
  .map((commands): Command[] => [['MULTI'], ...commands, ['EXEC']]);
const pipeline = fc.oneof(
  fc.array(transaction, { maxLength: 12, size: 'max' }).map((transactions) => transactions.flat()),
  fc.array(singleKey, { maxLength: 150, size: 'max' }),
  fc.array(fc.oneof(singleKey, multiKey), { maxLength: 40, size: 'max' }),
  fc.array(fc.oneof(weighted(20, singleKey), weighted(1, multiKey), weighted(1, unbatched)), {
    maxLength: 80,
    size: 'max',
  }),
  fc.array(read, { maxLength: 40, size: 'max' }),
);

const FEATURES: Record<string, (server: InProcess, pipelines: Pipelines) => unknown> = {
  events: (_, pipelines) => pipelines.subscribeToEvents(),
  prefixes: (server) => server.runAs(server.connect(), 'CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', '{'),
  tracking: (server) => {
    const client = server.connect();
    server.runAs(client, 'CLIENT', 'TRACKING', 'ON');
    server.runAs(client, 'EXISTS', 'a', 'b', 'c', 'large');
  },
  resp3: (server) => server.run('HELLO', '3'),
  watch: (server) => server.runAs(server.connect(), 'WATCH', 'a', 'c'),
  durabilityRules: ({ access }) => setRulesText(access.process, DURABILITY_RULES, '{?}1 none c none'),
  histories: ({ access, nowMs }) => setHistoryRules(access.process, '[abc] 1h', nowMs),
  permissions: (server) => {
    server.run('ACL', 'SETUSER', 'limited', 'on', 'nopass', '~[^d]*', '%R~d', '+@all', '-getset');
    server.run('AUTH', 'limited', 'any');
  },
};

function newServer(shards: number, features: readonly string[]): Pipelines {
  const pipelines = new Pipelines({ shards, databases: 4, settings: WITH_DEBUG, replicates: true });
  pipelines.server.run('SET', 'large', LARGE);
  pipelines.server.run('HSET', 'fields', 'x', LARGE, '1', '1');
  for (const feature of features) FEATURES[feature](pipelines.server, pipelines);
  return pipelines;
}

const shorten = (text: string): string => text.replaceAll(/L{100,}/g, ({ length }) => `<${length} L>`);

/** Returns everything that the commands have left behind: the journal of each shard, the statistics, and the data. */
function outcomeOf({ server }: Pipelines) {
  // A part of DEL or UNLINK is journaled as it is, and an unsplit command with only the keys that it has removed.
  const records = server.effects().map((record) => shorten(record).replace(/ (DEL|UNLINK) .*/, ' DEL'));
  const journals = Object.groupBy(records, (record) => record.split(' ')[0]);
  const admin = server.connect();
  const info = server.runAs(admin, 'INFO', 'stats', 'persistence', 'commandstats', 'errorstats');
  const counts = /^(total_commands|total_error|keyspace_|expired_keys|rdb_changes|errorstat_|cmdstat_).*/gm;
  return { journals, statistics: info.match(counts)!.sort(), digest: server.digest(admin) };
}

test.each([1, 2, 16])(
  'on %i shards, pipelines have the same replies, journals, stream, pushes, statistics and data as single commands',
  async (shards) => {
    const modes = new Set<string>();
    const property = fc.property(
      fc.subarray(Object.keys(FEATURES)),
      fc.array(pipeline, { minLength: 2, maxLength: 5 }),
      fc.boolean(),
      (features, pipelines, isStreaming) => {
        const [batched, single] = [newServer(shards, features), newServer(shards, features)];
        const streams = isStreaming ? [batched.readStream(), single.readStream()] : null;
        const pushes = [batched.recordPushes(), single.recordPushes()];
        for (const commands of pipelines) {
          const replies = commands.map((command) => single.send([command]));
          expect(shorten(batched.send(commands))).toBe(shorten(replies.join('')));
          if (streams !== null) expect(shorten(streams[0]())).toBe(shorten(streams[1]()));
          expect(pushes[0].splice(0)).toEqual(pushes[1].splice(0));
          if (batched.batched > 0) modes.add('batched');
          for (const { server } of [batched, single]) server.nowMs += 2;
        }
        expect(outcomeOf(batched)).toEqual(outcomeOf(single));
        const { counters } = batched.server.server;
        if (counters.sum('sortedBatches') > 0) modes.add(isStreaming ? 'sorted with a stream' : 'sorted');
        if (counters.sum('orderedForCrossShard') > 0) modes.add('cross-shard');
      },
    );
    await fc.assert(property, { numRuns: Number(process.env['PIPELINE_RUNS'] ?? 25) });
    expect([...modes].sort()).toEqual(
      shards === 1 ? ['batched'] : ['batched', 'cross-shard', 'sorted', 'sorted with a stream'],
    );
  },
);
