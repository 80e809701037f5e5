/**
 * Tests a leader whose disk is full or fails. The disk is a real ext4 file system on a loop device, so the test
 * requires root.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { canMakeDisks, LoopDisk } from '../crash/loop-disk.ts';
import { NotedWrites } from './noted-writes.ts';
import { RaftGroup, raftInfo } from './raft-group.ts';

const MEGABYTES = 32;

test.skipIf(!(await canMakeDisks()))('a leader with a bad disk steps down, and later catches up', async () => {
  const group = new RaftGroup();
  const disk = new LoopDisk(MEGABYTES);
  onTestFinished(() => group.removeAll().then(() => disk.remove()));
  const writes = new NotedWrites(group);
  const node = await group.add({}, { directory: disk.directory });
  const others = await Promise.all([group.add(), group.add()]);
  await group.untilVoters(3);

  expect(() => writeFileSync(`${disk.directory}/filler`, Buffer.alloc(MEGABYTES << 20))).toThrow('ENOSPC');
  await writes.write(node, 5, 500_000);
  await group.leader(others);
  expect(await raftInfo(node)).toMatchObject({ raft_disk: 'full' });
  rmSync(`${disk.directory}/filler`);
  await writes.untilAt();
  await group.takeOver(node);

  disk.cutPower();
  await writes.write(others[0]);
  await group.leader(others);
  await node.kill();
  await disk.restore();
  await others[0].kill();
  await writes.write(await group.restart(node));
  await writes.untilAt();
});
