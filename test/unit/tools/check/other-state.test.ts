/**
 * Checks that the list of non-key server state is complete, and how the replies of other servers are interpreted for
 * that list.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { normalize } from 'node:path';
import { expect, test } from 'vitest';
import { COMMANDS } from '../../../../src/features/list.ts';
import type { Reply } from '../../../../src/resp/reply-decoder.ts';
import { type AskedServer, OTHER_STATE } from '../../../../src/tools/check/other-state.ts';

/**
 * The keyless write and admin commands that change none of the listed state, grouped by the reason. A container command
 * stands for all its subcommands.
 */
const ELSEWHERE = {
  'they change keys': 'flushdb flushall swapdb trimslots',
  'they change settings, which belong to one server': 'config ft.config',
  'they concern the place of a server among others': 'replicaof slaveof failover psync sync replconf sentinel cluster',
  'a restart ends what they change': 'publish client monitor slowlog commandlog hotkeys latency acl|log debug',
  'they only read or save':
    'save bgsave bgrewriteaof shutdown pfselftest acl|dryrun acl|getuser acl|list acl|save acl|users module',
};

test('each keyless write or admin command is listed in OTHER_STATE or has a stated exemption', () => {
  const listed = OTHER_STATE.flatMap(({ changedBy }) => changedBy);
  const excused = Object.values(ELSEWHERE).flatMap((names) => names.split(' '));
  const unplaced = COMMANDS.byId.filter(
    ({ spec, fullName, parent }) =>
      spec.keys.length === 0 &&
      spec.flags.some((flag) => ['write', 'may_replicate', 'admin'].includes(flag)) &&
      !listed.includes(fullName) &&
      !excused.includes(fullName) &&
      !excused.includes(parent?.fullName ?? ''),
  );
  expect(unplaced.map(({ fullName }) => fullName)).toEqual([]);
  const names = COMMANDS.byId.map(({ fullName }) => fullName);
  expect([...listed, ...excused].filter((name) => !names.includes(name))).toEqual([]);
});

test('only the features that OTHER_STATE knows store definitions', () => {
  const features = new URL('../../../../src/features/', import.meta.url);
  const storing = readdirSync(features, { recursive: true, encoding: 'utf8' }).filter(
    (path) => path.endsWith('.ts') && readFileSync(new URL(path, features), 'utf8').includes('.putDefinition('),
  );
  expect(storing).toEqual([normalize('search/definitions/catalog.ts')]);
});

const error = (text: string): Reply => ({ kind: 'error', text, items: [] });
const ONE_NAME: Reply = { kind: 'array', text: '', items: [{ kind: 'string', text: 'shoes', items: [] }] };

test.each<[string, Reply, string | undefined, string[] | null]>([
  ['has no search', error("ERR unknown command 'FT._LIST'"), undefined, []],
  ['has an index', ONE_NAME, '1', ['shoes']],
  ['has one in another database, too', ONE_NAME, '2', null],
  ['forbids the list', error('NOPERM'), undefined, null],
  ['forbids the list, and counts no index', error('NOPERM'), '0', []],
  ['has renamed the command', error("ERR unknown command 'FT._LIST'"), '1', null],
])('search indexes are listed, or reported as unknown, for a server that %s', async (_, reply, count, names) => {
  const server: AskedServer = {
    isSkein: false,
    tryAsk: async () => null,
    tryAll: async () => [reply],
    info: async () => new Map(count === undefined ? [] : [['search_number_of_indexes', count]]),
  };
  const items = await OTHER_STATE.find(({ name }) => name === 'indexes')!.read(server);
  expect(items && [...items.commands.keys()]).toEqual(names);
});

test('the comparison of ACL users detects a different order of command rules and different selectors', async () => {
  const read = async (line: string) => {
    const reply = { kind: 'array', text: '', items: [{ kind: 'bulk', text: line, items: [] }] } as unknown as Reply;
    const server = { tryAsk: async () => reply } as unknown as AskedServer;
    return (await OTHER_STATE.find(({ name }) => name === 'users')!.read(server))!.commands;
  };
  expect(await read('user u on ~a ~b resetchannels +get')).toEqual(await read('user u ~b ~a on +get'));
  expect(await read('user u -@string +@fast')).not.toEqual(await read('user u +@fast -@string'));
  expect(await read('user u (~a +get) (~b +set)')).not.toEqual(await read('user u (~a +set) (~b +get)'));
  expect((await read('user default on nopass sanitize-payload ~* &* +@all')).size).toBe(0);
});
