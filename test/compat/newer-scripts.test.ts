/** The scripting features added by Redis 8.8 and Valkey 9.1 must produce the same replies in Skein. */
import { afterAll, describe, expect, test } from 'vitest';
import type { Command } from '../support/resp-client.ts';
import { type ReferenceName, referenceServer, SKEIN } from '../support/server-command.ts';
import { ServerGroup } from '../support/server-process.ts';

const script = (source: string): Command => ['EVAL', source, 0];
const marked = (source: string): Command => script(`cjson.decode_array_with_array_mt(true) ${source}`);
const LIBRARY = `#!lua name=lib
local least = server.VALKEY_VERSION_NUM >= 0x80000
server.register_function('f', function(keys) return {server.call('incr', keys[1]), least, type(os.clock())} end)`;

const CLOCK = [
  script('local began = os.clock() while os.clock() - began < 0.002 do end return type(began)'),
  script('local names = {} for name in pairs(os) do names[#names + 1] = name end return names'),
  script('return (pcall(function() os.clock = nil end))'),
];
const CASES: [ReferenceName, Command[]][] = [
  [
    'redis-8.8',
    [
      ...CLOCK,
      script(`return {cjson.decode_array_with_array_mt(), cjson.encode(cjson.decode('[[], {}]'))}`),
      marked(`return {cjson.decode_array_with_array_mt(), cjson.encode(cjson.decode('[[], {}, [[], 1]]'))}`),
      marked(`local t = cjson.decode('[1]') t.x = 1 return {cjson.encode(t), getmetatable(t).__is_cjson_array}`),
      marked(`getmetatable(cjson.decode('[]')).x = 1`),
      marked(`return cjson.encode(cjson.new().decode('[]'))`),
      script(`return cjson.encode(setmetatable({}, {__is_cjson_array = 0}))`),
      script(`return cjson.encode(setmetatable({a = 1}, {__is_cjson_array = false}))`),
      script(`return cjson.decode_array_with_array_mt('x')`),
      ['FUNCTION', 'LOAD', '#!lua name=early\nos.clock()'],
    ],
  ],
  [
    'valkey-9.1',
    [
      ...CLOCK,
      script(`return {server == redis, server.call('set', 'k', 1), server.pcall('incr', 'k'), server.LOG_WARNING}`),
      script(`return {server.VALKEY_VERSION, server.VALKEY_VERSION_NUM, type(server.SERVER_NAME)}`),
      script(`return server.error_reply('NO way')`),
      ['FUNCTION', 'LOAD', LIBRARY],
      ['FCALL', 'f', 1, 'k'],
    ],
  ],
];

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describe.each(CASES)('%s', (name, commands) => {
  const command = referenceServer(name);
  test.skipIf(command === null)('scripts get the same replies, and Skein runs functions saved by Valkey', async () => {
    const peer = await servers.start({ command: command! });
    const skein = await servers.start({ command: SKEIN });
    const [theirs, ours] = [await peer.connect(), await skein.connect()];
    for (const one of commands)
      expect(String(await ours.callRaw(one)), String(one)).toBe(String(await theirs.callRaw(one)));
    if (name !== 'valkey-9.1') return;
    await theirs.must('SAVE');
    const moved = await servers.start({ command: SKEIN, directory: peer.directory });
    expect(await (await moved.connect()).call('FCALL', 'f', 1, 'k')).toEqual([4, 1, 'number']);
  });
});
