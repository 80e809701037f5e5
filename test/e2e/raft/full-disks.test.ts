/** Tests members on small tmpfs file systems that really run out of space. Mounting the file systems requires root. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import type { Command } from '../../support/resp-client.ts';
import type { Options, ServerProcess } from '../../support/server-process.ts';
import { canMount } from '../crash/data-files.ts';
import { ask, RaftGroup, raftInfo } from './raft-group.ts';

const MB = 2 ** 20;
const DISK_MB = 32;
const OPTIONS: Options = { 'raft-election-timeout': 600, 'raft-reserve': '2mb', save: '3600 1' };
const group = new RaftGroup();
const directories: string[] = [];

afterEach(async () => {
  await group.removeAll();
  for (const directory of directories.splice(0)) {
    execFileSync('umount', ['--lazy', directory]);
    rmSync(directory, { recursive: true });
  }
});

async function addMember(): Promise<ServerProcess> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-full-'));
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_MB}m`, 'tmpfs', directory]);
  directories.push(directory);
  const node = await group.add(OPTIONS, { directory });
  await untilReserved(node, 2 * MB);
  return node;
}

const untilReserved = ({ directory }: ServerProcess, bytes: number) =>
  group.until('the reserve', () => statSync(`${directory}/raft/reserve`).size >= bytes);

function fill({ directory }: ServerProcess, name = 'filler'): void {
  expect(() => writeFileSync(`${directory}/${name}`, Buffer.alloc(DISK_MB * MB))).toThrow('ENOSPC');
}

const health = async (node: ServerProcess) => String(await ask(node, 'INFO', 'health'));

async function untilFull(isFull: boolean, nodes = group.running): Promise<void> {
  for (const node of nodes) {
    await group.until(`disk-full is ${isFull}`, async () => (await health(node)).includes('disk-full') === isFull);
    expect(await health(node)).not.toContain('disk-failed');
  }
}

/** Repeats the command until its reply matches. On a busy machine the leader can change at any time. */
function untilReply(node: ServerProcess, wanted: RegExp, ...command: Command): Promise<void> {
  return group.until(`${wanted} for ${command[0]}`, async () => {
    const reply = await ask(node, ...command);
    return wanted.test(reply instanceof ReplyError ? reply.message : String(reply));
  });
}

const randomText = (bytes: number) => randomBytes((bytes / 4) * 3).toString('base64');

describe.skipIf(!canMount())('full disks', () => {
  test('a group still reads, deletes, compacts, restarts and elects, and accepts writes after DEL', async () => {
    const first = await addMember();
    const [second, third] = await Promise.all([addMember(), addMember()]);
    await group.untilVoters(3);
    await group.takeOver(first);
    const keys = Array.from({ length: 8 }, (_, i) => `large:${i}`);
    for (const key of keys) await untilReply(first, /^OK/, 'SET', key, randomText(MB / 2));
    for (const key of ['kept', 'a', 'b']) await untilReply(first, /^OK/, 'SET', key, 'value');
    for (const node of group.running) await untilReserved(node, 6 * MB);

    fill(first);
    await untilFull(true, [first]);
    await group.leader([second, third]);
    await untilReply(first, /^OK/, 'SET', 'one-full', 'value');

    fill(second);
    await untilReply(third, /^NOSPACE/, 'SET', 'refused', 'value');
    fill(third);
    await untilFull(true);
    await untilReply(first, /^NOSPACE/, 'EVAL', "return redis.call('SET', 'by-script', 1)", 0);
    await untilReply(first, /^subscribe/, 'SUBSCRIBE', 'channel');
    // A script with a shebang line is rejected before it starts, because a script is never stopped after its first
    // write.
    const replace = "redis.call('DEL', 'kept') return redis.call('SET', 'kept', 'other')";
    await untilReply(first, /^NOSPACE/, 'EVAL', `#!lua\n${replace}`, 0);
    await untilReply(first, /^0$/, 'EVAL', "#!lua flags=allow-oom\nreturn redis.call('DEL', 'missing')", 0);
    await untilReply(first, /^OK/, 'ACL', 'SETUSER', 'cleaner', 'on', 'nopass', '+del', '~*');
    await untilReply(second, /^[01]$/, 'DEL', 'a');
    await group.until('snapshots', () => group.running.every((node) => node.log().includes('saved a snapshot')));
    await untilReply(first, /the disk is full/, 'BGSAVE');

    first.signal('SIGTERM');
    expect(await first.exit()).toMatchObject({ code: 0 });
    await Promise.all([second.kill(), third.kill()]);
    for (const node of group.nodes) fill(node, 'rest');
    const [node] = await Promise.all(group.nodes.map((one) => group.restart(one)));
    await untilReply(node, /^value$/, 'GET', 'kept');
    await untilReply(node, /^[01]$/, 'DEL', 'b');
    await untilReply(node, /^NOSPACE/, 'SET', 'refused', 'value');
    await untilFull(true);

    // Remove the second filler file, which may have consumed space that the reserve had released for a snapshot. The
    // disks are still full without it.
    for (const { directory } of group.nodes) rmSync(`${directory}/rest`);
    await untilReply(node, /^NOSPACE/, 'SET', 'refused', 'value');
    await untilReply(node, /^\d+$/, 'DEL', ...keys);
    await untilFull(false);
    await untilReply(node, /^OK/, 'SET', 'refused', 'value');
    await untilReply(node, /^3$/, 'EXISTS', 'kept', 'one-full', 'refused', 'a', 'b', ...keys);
  }, 180_000);

  test('a single member can still delete after a write that is larger than the disk reserve', async () => {
    const node = await addMember();
    await untilReply(node, /^OK/, 'SET', 'kept', 'value');
    // The member learns that the write had no effect once it has been elected again.
    await ask(node, 'CONFIG', 'SET', 'raft-wait', 60_000);
    await untilReply(node, /^TRYAGAIN/, 'SET', 'huge', Buffer.alloc(DISK_MB * MB, 'x'));
    await untilReply(node, /^value$/, 'GET', 'kept');
    await untilReply(node, /^1$/, 'DEL', 'kept', 'huge');
    await untilFull(false);
    expect(await raftInfo(node)).toMatchObject({ raft_disk: 'ok' });
  });
});
