/**
 * With random ACL rules, Skein and Redis describe the user identically, and allow and reject the same random commands.
 *
 *   ACL_RULE_SETS=5000 PROPERTY_SEED=random npx vitest run test/e2e/differential/acl-rules.test.ts        longer, with other rules
 */
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { decodeReply, type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { KEYS, type Words } from './arbitrary-parts.ts';
import { COMMANDS_OF_FAMILIES } from './command-arbitraries.ts';

const RULE_SETS = Number(process.env['ACL_RULE_SETS'] ?? 400);
/** The number of commands that are tried for each user. */
const COMMANDS = 50;

const redis = referenceServer('redis-7.2');

/**
 * Normalizes a reply for comparison, replacing `%RW~*` with `~*`. Redis prints that pattern as `~*`, which means
 * allkeys and cannot be parsed again if other patterns follow.
 */
function plain(reply: Reply): unknown {
  if (reply instanceof ReplyError) return `error: ${reply.message}`;
  if (Array.isArray(reply)) return reply.map(plain);
  return typeof reply === 'string' ? reply.replaceAll('%RW~*', '~*') : reply;
}

async function replies(client: RespClient, commands: readonly Words[]): Promise<unknown[]> {
  return (await client.pipelineRaw(commands)).map((bytes) => plain(decodeReply(bytes)));
}

/** Generates rules for the commands in `names`, and for the keys and channels that they use. Some rules are invalid. */
function ruleSets(names: readonly string[], categories: readonly string[]): fc.Arbitrary<string[]> {
  const name = fc.constantFrom(...names);
  const pattern = fc.oneof(
    fc.constantFrom('*', 'k*', '?*', 'key:*', '{t}*', '[a-k]*', 'nothing', ''),
    fc.constantFrom(...KEYS.filter((key) => !/[\s\0]/.test(key))),
  );
  const join = (...parts: fc.Arbitrary<string>[]) => fc.tuple(...parts).map((texts) => texts.join(''));
  const sign = fc.constantFrom('+', '-');
  const command = fc.oneof(
    { weight: 6, arbitrary: join(sign, name) },
    { weight: 4, arbitrary: join(sign, fc.constant('@'), fc.constantFrom(...categories)) },
    { weight: 1, arbitrary: join(sign, fc.constantFrom('@all', '@ALL', '@nope', 'nope', 'config|nope', 'GET', '')) },
    { weight: 1, arbitrary: join(sign, name, fc.constantFrom('|x', '|0', '|KEY:1')) },
  );
  const own = fc.oneof(
    { weight: 6, arbitrary: command },
    { weight: 6, arbitrary: join(fc.constantFrom('~', '%R~', '%W~', '%RW~', '%r~', '%x~', '%~'), pattern) },
    { weight: 3, arbitrary: join(fc.constant('&'), fc.constantFrom('*', 'news.*', 'a', 'b')) },
    {
      weight: 2,
      arbitrary: fc.constantFrom('allkeys', 'resetkeys', 'allchannels', 'resetchannels', 'allcommands', 'nocommands'),
    },
  );
  const selector = fc.array(own, { maxLength: 4 }).map((rules) => `(${rules.join(' ')})`);
  const user = fc.constantFrom('on', 'off', 'nopass', 'resetpass', 'reset', 'clearselectors', '>secret', 'nope', '(');
  const rule = fc.oneof(
    { weight: 12, arbitrary: own },
    { weight: 2, arbitrary: selector },
    { weight: 1, arbitrary: user },
  );
  return fc.array(rule, { minLength: 1, maxLength: 10 });
}

/**
 * Returns true for commands with an empty list of source keys, for which Redis skips the ACL check of the destination
 * key. For example, PFMERGE without sources can create any key in Redis.
 */
function isUncheckedByRedis([name, , second]: Words): boolean {
  return /^pfmerge$/i.test(name) ? second === undefined : /^z(union|inter|diff)store$/i.test(name) && second === '0';
}

const CHANNELS: readonly Words[] = [
  ['PUBLISH', 'news.a', 'x'],
  ['SPUBLISH', 'b', 'x'],
  ['SUBSCRIBE', 'a', 'b'],
  ['PSUBSCRIBE', 'news.*'],
  ['PSUBSCRIBE', 'news.a'],
  ['SSUBSCRIBE', 'a'],
  ['UNSUBSCRIBE', 'c'],
];
const OTHERS: readonly Words[] = [
  ['CONFIG', 'GET', 'x'],
  ['CONFIG', 'SET', 'x', 'y'],
  ['CLIENT', 'ID'],
  ['DEBUG', 'OBJECT', 'a'],
  ['SELECT', '0'],
  ['AUTH', 'x'],
  ['EVAL', 'x', '2', KEYS[0], KEYS[1], 'a'],
  ['SORT', KEYS[0], 'BY', 'x*', 'STORE', KEYS[1]],
  ['MULTI'],
];

describe.skipIf(redis === null)('random users', () => {
  const servers = new ServerGroup();
  let theirs: RespClient;
  let ours: RespClient;
  let names: string[];
  let categories: string[];
  beforeAll(async () => {
    const started = await Promise.all([servers.start({ command: redis! }), servers.start({ command: SKEIN })]);
    [theirs, ours] = await Promise.all(started.map((server) => server.connect()));
    const lists = await Promise.all([theirs, ours].map((client) => client.must('COMMAND', 'LIST')));
    const [all, own] = lists as string[][];
    names = all.filter((name) => own.includes(name)).sort();
    categories = (await theirs.must('ACL', 'CAT')) as string[];
  });
  afterAll(() => servers.removeAll());

  test('have the same permissions as in Redis', async () => {
    const command = fc.oneof(...COMMANDS_OF_FAMILIES, fc.constantFrom(...CHANNELS, ...OTHERS));
    const commands = fc.array(command, { minLength: COMMANDS, maxLength: COMMANDS });
    await fc.assert(
      fc.property(ruleSets(names, categories), commands, async (rules, lines) => {
        const burst: Words[] = [
          ['ACL', 'SETUSER', 'u', 'reset', 'clearselectors', ...rules],
          // Also apply the rules one by one, because one invalid rule rejects the whole set.
          ...rules.map((rule) => ['ACL', 'SETUSER', 'u', rule]),
          ['ACL', 'GETUSER', 'u'],
          ['ACL', 'LIST'],
          ...lines.filter((words) => !isUncheckedByRedis(words)).map((words) => ['ACL', 'DRYRUN', 'u', ...words]),
        ];
        const [expected, actual] = await Promise.all([theirs, ours].map((client) => replies(client, burst)));
        for (const [i, words] of burst.entries())
          expect([words.join(' ').slice(0, 200), actual[i]]).toEqual([words.join(' ').slice(0, 200), expected[i]]);
      }),
      { numRuns: RULE_SETS },
    );
  }, 600_000);
});
