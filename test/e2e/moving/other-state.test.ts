/**
 * Checks that `skein migrate` either copies and compares state other than keys (functions, indexes, aliases, users), or
 * reports it as an obstacle.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';
import { REDIS_7, relayTo, skein, urlOf } from './moved-data.ts';

const servers = new ServerGroup();
const group = new RaftGroup();
afterEach(() => Promise.all([servers.removeAll(), group.removeAll()]));

const startSkein = () => servers.start({ command: SKEIN, options: { workers: 1, shards: 2 } });
const must = async (server: ServerProcess, line: string) => (await server.connect()).must(...line.split(' '));

/** Runs `skein migrate --hand-over`, and returns its exit code and its output with wrapped lines joined. */
async function handOver(from: ServerProcess | number, to: ServerProcess, ...args: string[]) {
  const url = typeof from === 'number' ? `redis://127.0.0.1:${from}` : urlOf(from);
  const { code, text } = await skein('migrate', '--from', url, '--to', urlOf(to), '--hand-over', ...args);
  return { code, text: text.replace(/\n +/g, ' ') };
}

/**
 * Returns the port of a proxy to the source. The proxy runs `lines` on the source just before the handover pauses the
 * source for 10 s.
 */
function withLateCommands(source: ServerProcess, lines: string[]): Promise<number> {
  return relayTo(source, 'PAUSE\r\n$5\r\n10000', async () => {
    for (const line of lines.splice(0)) await must(source, line);
  });
}

async function fill(server: ServerProcess): Promise<void> {
  await ask(server, 'FUNCTION', 'LOAD', "#!lua name=lib\nredis.register_function('f', function() return 7 end)");
  await must(server, 'FT.CREATE shoes PREFIX 1 shoe: SCHEMA t TEXT');
  await must(server, 'FT.ALIASADD boots shoes');
  await must(server, 'HSET shoe:1 t red size 9');
}

test('a Raft group gets indexes, aliases and functions, also those that change during the copy', async () => {
  const [source, [target]] = await Promise.all([startSkein(), group.start(1)]);
  await fill(source);
  await must(source, 'FT.CREATE dropped SCHEMA t TEXT');
  await must(source, 'FT.ALIASADD passed dropped');
  const port = await withLateCommands(source, [
    'FT.ALTER shoes SCHEMA ADD size NUMERIC',
    'FT.CREATE new SKIPINITIALSCAN PREFIX 2 new: SKIPINITIALSCAN SCHEMA t TEXT',
    'FT.ALIASUPDATE passed new',
    'FT.DROPINDEX dropped',
    'HSET new:1 t blue',
  ]);
  const { code, text } = await handOver(port, target);
  expect([code, text]).toEqual([
    0,
    expect.stringContaining('Compared 1 function library.\nCompared 2 search indexes.'),
  ]);
  expect(await must(target, 'FT._LIST WITHCODE')).toEqual([
    ['FT.CREATE new PREFIX 2 new: SKIPINITIALSCAN SCHEMA t TEXT'.split(' '), ['FT.ALIASADD', 'passed', 'new']],
    ['FT.CREATE shoes PREFIX 1 shoe: SCHEMA t TEXT size NUMERIC'.split(' '), ['FT.ALIASADD', 'boots', 'shoes']],
  ]);
  expect(await ask(target, 'FT.SEARCH', 'boots', 'red @size:[9 9]', 'NOCONTENT')).toEqual([1, 'shoe:1']);
  expect(await must(target, 'FT.SEARCH passed blue NOCONTENT')).toEqual([1, 'new:1']);
  expect(await must(target, 'FCALL f 0')).toBe(7);
});

test('suggestions are migrated, and a search setting that differs at the target is reported', async () => {
  const [source, target] = await Promise.all([startSkein(), startSkein()]);
  await must(source, 'FT.SUGADD cities Oslo 1 PAYLOAD north');
  await must(source, 'FT.CONFIG SET DEFAULT_DIALECT 2');
  expect(await handOver(source, target)).toEqual({
    code: 0,
    text: expect.stringContaining('search-default-dialect is "2" at the source, and "1" at the target'),
  });
  expect(await must(target, 'FT.SUGGET cities o WITHPAYLOADS')).toEqual(['Oslo', 'north']);
});

test.each(['replica', 'scan'])('dictionaries and synonyms move by the method %s', async (method) => {
  const [source, target] = await Promise.all([startSkein(), startSkein()]);
  await fill(source);
  for (const line of ['FT.SYNUPDATE shoes g red ruby', 'FT.DICTADD d a b', 'FT.DICTADD dropped x'])
    await must(source, line);
  const port = await withLateCommands(source, ['FT.DICTDEL d a', 'FT.DICTADD d c', 'FT.DICTDEL dropped x']);
  const address = ['--source-address', `127.0.0.1:${source.port}`];
  const { code, text } = await handOver(port, target, '--method', method, ...address);
  expect([code, text]).toEqual([0, expect.stringContaining('Compared 1 spelling dictionary.')]);
  expect(await must(target, 'FT._LIST DICTIONARIES')).toEqual([[['FT.DICTADD', 'd', 'b', 'c']]]);
  expect(await must(target, 'FT.SEARCH shoes ruby NOCONTENT')).toEqual([1, 'shoe:1']);
});

test('a target that has an index needs --replace, and differing aliases block the handover', async () => {
  const [source, target] = await Promise.all([startSkein(), startSkein()]);
  await fill(source);
  await must(target, 'FT.CREATE mine SCHEMA t TEXT');
  expect(await handOver(source, target)).toEqual({
    code: 1,
    text: expect.stringContaining('The target has 1 search index. --replace deletes them.'),
  });
  expect((await skein('migrate', '--from', urlOf(source), '--to', urlOf(target), '--replace')).code).toBe(0);
  await must(target, 'CONFIG SET replica-read-only no');
  await must(target, 'FT.ALIASDEL boots');
  expect(await handOver(source, target)).toEqual({
    code: 1,
    text: expect.stringContaining('differs from the source in 1 search index ("shoes")'),
  });
  await must(target, 'FT.ALIASADD boots shoes');
  expect(await handOver(source, target)).toEqual({ code: 0, text: expect.stringContaining('Compared 1 search index') });
});

test("skein export lists a Raft member's indexes and users as not moved, and skein check counts them", async () => {
  const [member] = await group.start(1);
  await fill(member);
  await must(member, 'ACL SETUSER app on >secret ~* +@all');
  member.signal('SIGTERM');
  await member.exit();
  const file = join(member.directory, 'out.rdb');
  const args = ['export', '--dir', member.directory, '--for', 'redis-8', '--rdb', file];
  expect(await skein(...args)).toEqual({
    code: 1,
    text: expect.stringMatching(/1 search index of the source: "shoes".*\n.*1 user of the source: "app"/),
  });
  expect((await skein(...args, '--accept-missing', 'indexes')).code).toBe(1);
  expect(existsSync(file)).toBe(false);
  expect(await skein(...args, '--accept-missing', 'indexes,users')).toEqual({
    code: 0,
    text: expect.stringContaining('Not moved\n  search index "shoes"\n  user "app"\n'),
  });
  expect((await skein('check', '--replay', member.directory)).text).toContain(
    'besides the keys: 1 function library, 1 search index, 0 spelling dictionaries, 1 user\n',
  );
});

describeWith([REDIS_7.command.program], 'with Redis as the target', () => {
  test('indexes and users that the target lacks block the handover, even if created during the copy', async () => {
    const [source, target] = await Promise.all([startSkein(), servers.start({ command: REDIS_7.command })]);
    await must(source, 'SET a 1');
    const port = await withLateCommands(source, ['FT.CREATE shoes SCHEMA t TEXT']);
    expect(await handOver(port, target)).toEqual({
      code: 1,
      text: expect.stringMatching(/Not handed over.*"shoes".*--accept-missing indexes/s),
    });
    await must(source, 'ACL SETUSER app on >secret ~* +@all');
    expect(await handOver(port, target)).toEqual({
      code: 1,
      text: expect.stringMatching(/Obstacles.*--accept-missing indexes.*"app".*--accept-missing users/),
    });
    await must(target, 'ACL SETUSER app on >other ~* +@all');
    expect((await handOver(port, target, '--accept-missing', 'indexes')).code).toBe(1);
    await must(target, 'ACL SETUSER app resetpass >secret');
    expect(await handOver(port, target, '--accept-missing', 'indexes')).toEqual({
      code: 0,
      text: expect.stringContaining('Not moved search index "shoes"'),
    });
  });
});
