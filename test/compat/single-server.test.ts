/**
 * On a standalone server without users, modules or replicas, the ACL, MODULE, CLUSTER and replication commands must
 * reply as in Redis, byte for byte.
 */
import { afterAll, expect, test } from 'vitest';
import { describeWith } from '../support/describe-with.ts';
import { STOCK } from '../support/server-command.ts';
import { ServerGroup } from '../support/server-process.ts';
import { InProcess } from '../unit/commands/in-process.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const ALIKE = [
  ...['ACL WHOAMI', 'ACL USERS', 'ACL CAT nonsense', 'ACL GETUSER x'],
  ...['ACL', 'ACL nonsense', 'ACL GENPASS 0', 'ACL GENPASS 4097', 'ACL GENPASS x'],
  ...['MODULE LOAD /x.so', 'MODULE LOADEX /x.so', 'MODULE UNLOAD x', 'MODULE nonsense'],
  ...['CLUSTER INFO', 'CLUSTER SLOTS', 'CLUSTER HELP', 'CLUSTER', 'READONLY', 'READWRITE', 'ASKING'],
  ...['CLUSTER MEET 127.0.0.1 1', 'CLUSTER COUNTKEYSINSLOT 1', 'CLUSTER KEYSLOT', 'CLUSTER NOTHING'],
  ...['REPLICAOF NO ONE', 'slaveof no one', 'REPLICAOF', 'ROLE'],
  ...['FAILOVER', 'FAILOVER ABORT', 'FAILOVER TO host 1', 'FAILOVER x', 'FAILOVER TIMEOUT 0'],
];

describeWith([STOCK.program], 'a single server', () => {
  test.each([
    ['without a password', 2, {}],
    ['without a password', 3, {}],
    ['with one', 3, { requirepass: 'geheim' }],
  ] as const)('replies as Redis does: %s, RESP%i', async (_name, resp, options) => {
    const stock = await (await servers.start({ command: STOCK, options })).connect();
    const skein = new InProcess({ settings: options });
    const both = async (line: string): Promise<[string, string]> => {
      const words = line.split(' ');
      return [skein.run(...words), (await stock.callRaw(words)).toString('latin1')];
    };
    if ('requirepass' in options) await both('AUTH geheim');
    await both(`HELLO ${resp}`);
    for (const line of ALIKE) {
      const [mine, theirs] = await both(line);
      expect([line, mine]).toEqual([line, theirs]);
    }
  });

  test('native modules are rejected', () => {
    const skein = new InProcess({ settings: { 'enable-module-command': 'yes' } });
    expect(skein.run('MODULE', 'LIST')).toMatch(/^\*\d\r\n\*8\r\n\$4\r\nname\r\n\$6\r\nReJSON\r\n/);
    expect(skein.run('MODULE', 'LOAD', '/x.so')).toContain('native modules are not supported');
  });

  test('ACL GENPASS, ACL CAT and LOLWUT reply in the expected form', () => {
    const skein = new InProcess();
    expect(skein.run('ACL', 'GENPASS')).toMatch(/^\$64\r\n[0-9a-f]{64}\r\n$/);
    expect(skein.run('ACL', 'GENPASS', 5)).toMatch(/^\$2\r\n[0-9a-f]{2}\r\n$/);
    expect(skein.run('ACL', 'GENPASS')).not.toBe(skein.run('ACL', 'GENPASS'));
    expect(skein.run('ACL', 'CAT', 'SCRIPTING')).toContain('script|load');
    expect(skein.run('LOLWUT', 'VERSION', 5)).toContain('Redis ver. ');
  });
});
