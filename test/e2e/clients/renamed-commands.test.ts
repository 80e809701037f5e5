/** Tests rename-command: clients use the new names, while files keep the original ones. */
import { afterAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { Command } from '../../support/resp-client.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess } from '../../support/server-process.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const CONFIG = `
rename-command FLUSHALL ""
rename-command CONFIG Geheim
rename-command set mySET
rename-command lpush ein-langer-name-fuer-lpush
rename-command exec ende
rename-command XGROUP gruppe
rename-command geheim zweimal
rename-command DEL ""
rename-command unlink DEL
`;

const COMMANDS: Command[] = [
  ['flushall'],
  ['FLUSHALL', 'ASYNC'],
  ['config', 'get', 'port'],
  ['geheim', 'get', 'timeout'],
  ['zweimal', 'get', 'timeout'],
  ['ZWEIMAL', 'nonsense'],
  ['zweimal'],
  ['zweimal', 'get'],
  ['set', 'a', 'b'],
  ['mySET', 'a', 'b'],
  ['MYset', 'a'],
  ['get', 'a'],
  ['ein-langer-name-fuer-lpush', 'l', '1', '2'],
  ['lpush', 'l', '1'],
  ['gruppe', 'create', 's', 'g', '$', 'MKSTREAM'],
  ['gruppe', 'nonsense', 's'],
  ['xgroup', 'create', 's', 'g2', '$'],
  ['multi'],
  ['myset', 'm', '1'],
  ['set', 'm', '2'],
  ['exec'],
  ['ende'],
  ['multi'],
  ['myset', 'm', '3'],
  ['ende'],
  ['eval', "return redis.call('myset', 'e', '1')", '0'],
  ['eval', "return redis.pcall('set', 'e', '2')", '0'],
  ['unlink', 'e'],
  ['del', 'e'],
  ['command', 'info', 'set', 'flushall', 'config', 'xgroup|create'],
  ['command', 'getkeys', 'myset', 'k', 'v'],
  ['command', 'getkeys', 'set', 'k', 'v'],
  ['command', 'list', 'filterby', 'pattern', 'flusha*'],
  ['command', 'list', 'filterby', 'pattern', 'config|*'],
  ['get', 'm'],
  ['keys', '*'],
];

const shown = (reply: Reply): unknown => {
  if (reply instanceof ReplyError) return reply.message;
  return Array.isArray(reply) ? reply.map(shown).sort() : reply;
};

describeWith([STOCK.program], 'rename-command', () => {
  const options = { appendonly: 'yes' };
  const dumpOf = async (one: ServerProcess) => {
    const client = await one.connect();
    const keys = ((await client.must('KEYS', '*')) as string[]).sort();
    return Promise.all(keys.map(async (key) => [key, String(await client.callRaw(['DUMP', key]))]));
  };

  test('replies match those of Redis, and the files load with or without the renames', async () => {
    const sides = await Promise.all(
      [SKEIN, STOCK].map((command) =>
        servers.start({ command, config: CONFIG, options, skeinOptions: { workers: 2, shards: 2 } }),
      ),
    );
    const [skein, stock] = await Promise.all(
      sides.map(async (server) => {
        const client = await server.connect();
        const replies: unknown[] = [];
        for (const command of COMMANDS) replies.push([command.join(' '), shown(await client.call(...command))]);
        // In a pipeline, commands are batched where possible.
        replies.push((await client.pipeline(Array.from({ length: 50 }, (_, i) => ['myset', `p${i}`, i]))).map(shown));
        return replies;
      }),
    );
    expect(skein).toEqual(stock);

    const before = await dumpOf(sides[0]);
    expect(before.length).toBeGreaterThan(50);
    await sides[0].kill();
    const again = servers.add(await sides[0].restart());
    expect(await dumpOf(again)).toEqual(before);
    await again.kill();
    expect(await dumpOf(servers.add(await again.restart({ config: 'hz 10' })))).toEqual(before);
  });

  test('files that Redis wrote with the new names load if the config has the same renames', async () => {
    const redis = await servers.start({ command: STOCK, config: CONFIG, options });
    const client = await redis.connect();
    for (const command of COMMANDS) await client.call(...command);
    const theirs = await dumpOf(redis);
    await redis.kill();
    const heir = await servers.start({ command: SKEIN, config: CONFIG, options, directory: redis.directory });
    expect((await dumpOf(heir)).map(([key]) => key)).toEqual(theirs.map(([key]) => key));
  });

  test.each([
    ['rename-command FLUSHAL ""', "there is no command 'FLUSHAL'"],
    ['rename-command KEYS get', "there is a command 'get' already"],
    ['rename-command CONFIG Host:', "'Host:' is how HTTP requests begin"],
  ])('%s fails the startup with a one-line error', async (line, errorText) => {
    const config = `rename-command keys kk\nrename-command kk KEYS\n${line}\n`;
    const server = servers.add(await ServerProcess.spawn({ command: SKEIN, config }));
    expect((await server.exit()).code).toBe(1);
    expect(server.log()).toMatch(/^\S+server\.conf, line 3: 'rename-command' cannot be applied: [^\n]+\.\n$/);
    expect(server.log()).toContain(errorText);
  });
});
