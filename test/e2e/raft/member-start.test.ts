/** Tests member startup: which existing data it adopts, what it rejects, and first starts that are interrupted. */
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { settingsOf } from '../../../src/embedded/server-options.ts';
import { freePort } from '../../support/free-port.ts';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { ask, CALM, RaftGroup, raftInfo } from './raft-group.ts';

const group = new RaftGroup();
const servers = new ServerGroup();
afterEach(async () => {
  await group.removeAll();
  await servers.removeAll();
});

const PATIENT = { 'raft-wait': 60_000 };

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-member-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

/** Starts a server that must fail to start, and returns its log. */
async function refusal(options: Options, start: Partial<StartOptions> = {}): Promise<string> {
  const skeinOptions = { ...CALM, 'raft-port': await freePort(), ...options };
  const server = servers.add(await ServerProcess.spawn({ command: SKEIN, skeinOptions, ...start }));
  expect((await server.exit()).code).toBe(1);
  expect(server.log()).not.toMatch(/SKEIN BUG|\n\s+at /);
  return server.log();
}

test.each<Options>([{ 'cluster-enabled': 'yes' }, { replicaof: ['127.0.0.1', 1] }, { 'cluster-ports': 'yes' }])(
  'startup fails if raft is combined with %o',
  async (options) => {
    expect(await refusal({ raft: 'yes', ...options })).toContain(`raft and ${Object.keys(options)} exclude each other`);
  },
);

test('an embedded server cannot be a member', () => {
  expect(() => settingsOf({ 'raft-join': 'host:1' } as object)).toThrow('start it as a process');
});

test('a new group adopts existing data, and startup fails rather than ignore data', async () => {
  const old = await servers.start({ command: SKEIN, options: { appendonly: 'yes' }, skeinOptions: CALM });
  const { directory } = old;
  await ask(old, 'MSET', 'a', 1, 'b', 2);
  expect(await refusal({ 'raft-join': `127.0.0.1:${old.port}` })).toContain('Does it run with raft yes?');
  await old.kill();
  expect(await refusal({ 'raft-join': '127.0.0.1:1' }, { directory })).toContain('there is other data');
  // A directory at this path makes the first start fail at its last step.
  mkdirSync(`${directory}/raft/temp-identity`, { recursive: true });
  expect(await refusal({ raft: 'yes' }, { directory })).toContain('temp-identity');
  rmSync(`${directory}/raft/temp-identity`, { recursive: true });
  const founder = await group.add(PATIENT, { directory });
  expect(await ask(founder, 'DEL', 'a')).toBe(1);
  expect(JSON.stringify(await ask(founder, 'CONFIG', 'SET', 'appendonly', 'yes'))).toContain('Raft');
  expect(await refusal({ raft: 'yes' }, { directory })).toContain('in use by another server');
  await founder.kill();
  expect(await refusal({ appendonly: 'yes' }, { directory })).toContain('start with --raft yes');
  expect(await ask(await group.restart(founder), 'MGET', 'a', 'b')).toEqual([null, '2']);
});

test('a join needs the password and matching settings, and can be retried after a crash', async () => {
  const raftPort = await freePort();
  const founder = await group.add({ 'raft-port': raftPort });
  await ask(founder, 'ACL', 'SETUSER', 'member', 'on', '>word', '+cluster|raft-join');
  await ask(founder, 'ACL', 'SETUSER', 'default', '-@admin');
  const stranger = { 'raft-join': `127.0.0.1:${founder.port}`, 'raft-port': await freePort() };
  const member = { ...stranger, masteruser: 'member', masterauth: 'word' };
  expect(await refusal(stranger)).toMatch(/NOPERM.*masterauth/);
  expect(await refusal({ ...member, shards: 3 })).toContain('created with shards 2');
  expect(await refusal({ ...member, 'raft-port': raftPort })).toContain('--raft-port');
  expect(await raftInfo(founder)).toMatchObject({ raft_learners: '0' });
  const place = { directory: newDirectory(), port: await freePort() };
  mkdirSync(`${place.directory}/raft/temp-identity`, { recursive: true });
  await refusal(member, place);
  expect(await raftInfo(founder)).toMatchObject({ raft_voters: '1', raft_learners: '1' });
  expect(await ask(founder, 'SET', 'a', 1)).toBe('OK');
  rmSync(`${place.directory}/raft/temp-identity`, { recursive: true });
  await group.add({ ...member, shards: 0 }, place);
  await group.untilVoters(2);
  expect(await raftInfo(founder)).toMatchObject({ raft_learners: '0' });
});

test('a format 1 directory loads; skein check and startup detect damage in it', async () => {
  const directory = newDirectory();
  cpSync(join(import.meta.dirname, 'format-1'), `${directory}/raft`, { recursive: true });
  const check = () => run(SKEIN.program, [...SKEIN.args, 'check', directory]);
  expect(await check()).toMatchObject({ code: 0, stdout: expect.stringMatching(/region-1\/snapshot-/) });
  const node = await group.add(PATIENT, { directory });
  const reads = [
    ['GET', 'a'],
    ['LRANGE', 'b', 0, -1],
    ['SELECT', 3],
    ['HGET', 'c', 'field'],
  ];
  expect(await (await node.connect()).pipeline(reads)).toEqual(['snapshot, log', ['snapshot', 'log'], 'OK', 'log']);
  // The group was founded before users were replicated and JSON existed. It gains both.
  expect([await ask(node, 'ACL', 'SETUSER', 'ann'), await ask(node, 'JSON.SET', 'a:doc', '$', 1)]).toEqual([
    'OK',
    'OK',
  ]);
  node.signal('SIGTERM');
  await node.exit();
  const region = `${directory}/raft/region-0`;
  const path = `${region}/${readdirSync(region)
    .sort()
    .findLast((name) => name.startsWith('log-'))}`;
  writeFileSync(path, readFileSync(path).fill(255, 8, 12));
  expect(await check()).toMatchObject({ code: 1, stdout: expect.stringContaining('NOT VALID: at byte 0') });
  expect(await refusal({ raft: 'yes' }, { directory })).toContain(`${path} is damaged at byte 0`);
});
