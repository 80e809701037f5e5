/** Members whose disks fail or whose data is behind or broken, and the snapshots that repair them. */
import type { Server } from '../../server.ts';
import type { Bench, Drill } from '../bench.ts';
import { filler, Sample } from '../sample.ts';
import type { Exchange } from '../wire.ts';
import { type Cases, drillOf, ELECTION_MS, type Group, idOf } from './group.ts';

const COPIES_IN_PARTS = { steppedCopyBytes: 2048, copyInPartsBytes: 4096, minPartBytes: 256, maxPartBytes: 1024 };

const filesOf = ({ machine }: Server, pattern: RegExp) => machine.disk.files().filter(([path]) => pattern.test(path));

/** Makes a member save a snapshot and discard its log. */
async function compact(group: Group, server: Server): Promise<void> {
  const index = await group.number(server, 'applied_index');
  await group.bench.expect(server, ['BGREWRITEAOF', /^Background/]);
  await group.bench.shows(server, 'raft', { raft_snapshot_index: index });
}

/** Waits until a member serves a read from its own data. */
async function hasLocally(bench: Bench, server: Server, ...exchange: Exchange): Promise<void> {
  await bench.expect(server, ['READONLY', 'OK']);
  await bench.eventually(server, 'CLIENT CONSISTENCY', RegExp(`'node', ${await idOf(bench, server)},`));
  await bench.eventually(server, ...exchange);
  await bench.expect(server, ['READWRITE', 'OK']);
}

/** Writes a log entry that a follower has no memory to apply. */
async function breakData({ bench, leader }: Group, { life }: Server): Promise<void> {
  const elements = Array.from({ length: 5000 }, () => 'x');
  life.hadMemoryError = true;
  life.refusesBuffer = (bytes) => bytes > elements.length && bench.run.scheduler.current?.name === 'shard';
  await bench.expect(leader, [['RPUSH', 'wide', ...elements], /000$/]);
  await bench.logs(life.server, /^# .*log entry \d+ cannot be applied \(\S+, byte \d+\): there is not enough memory/);
  life.refusesBuffer = null;
}

const SNAPSHOTS: Cases = {
  async 'the log is compacted'(group, bench) {
    const { leader, members } = group;
    await group.configure({ 'raft-snapshot-after': '8kb' });
    await bench.expect(leader, [['SET', 'a', filler(5000)], 'OK']);
    await bench.pause(ELECTION_MS);
    await bench.shows(leader, 'raft', { raft_snapshot_index: 0 });
    await bench.expect(leader, [['SET', 'a', filler(5000)], 'OK']);
    for (const server of members) await bench.logs(server, /saved a snapshot/);
    bench.begin('a short log is not compacted');
    await bench.expect(leader, ['SET a 1', 'OK']);
    await bench.pause(ELECTION_MS);
    for (const server of members) bench.require(!bench.hasLogged(server, /saved a/), `${server.name} saves again`);
    await group.configure({ 'raft-snapshot-after': '64mb' });
  },

  async 'a follower needs the snapshot, which is damaged'(group, bench) {
    const { leader, third } = group;
    const sample = new Sample(bench, 'a', 'b');
    bench.kill(third);
    await sample.write(leader);
    await compact(group, leader);
    const [[, snapshot]] = filesOf(leader, /\.rdb$/);
    leader.machine.disk.write(snapshot, Buffer.from('damage'), snapshot.content.size - 40);
    await bench.start(third);
    await bench.logs(leader, /could not send the snapshot .*the checksum is wrong/, /saved a snapshot/);
    await bench.logs(third, /installed the leader's snapshot/);
    await hasLocally(bench, third, 'DBSIZE', sample.keys.length);
    await bench.restart(third);
    await hasLocally(bench, third, 'DBSIZE', sample.keys.length);
  },

  async 'a value is copied in parts'(group, bench) {
    const { leader, follower, third } = group;
    const value = filler(20_000);
    await bench.expect(leader, [['RPUSH', 'old{a}', value, value], 2], ['RENAME old{a} new{b}', 'OK']);
    await hasLocally(bench, follower, 'LINDEX new{b} 1', value);
    await bench.restart(third);
    await hasLocally(bench, third, 'LINDEX new{b} 1', value);
  },

  async 'a log entry cannot be applied'(group, bench) {
    const { leader, third } = group;
    await breakData(group, third);
    await bench.logs(third, /the snapshot covers log entry \d+, so the data is repaired/);
    await bench.shows(third, 'raft', { raft_repairs: 1, raft_failed_index: 0, raft_state: 'following' });
    await hasLocally(bench, third, 'LLEN wide', 5000);
    await bench.expect(leader, ['LPOP wide', 'x']);
    await hasLocally(bench, third, 'LLEN wide', 4999);
  },

  async 'the leader is lost before it repairs a member'(group, bench) {
    const { leader, follower, third } = group;
    await breakData(group, third);
    bench.kill(leader);
    await bench.shows(third, 'raft', { raft_repairs: 2, raft_failed_index: 0, raft_state: 'following' });
    await bench.expect(follower, ['LLEN wide', 5000]);
    await hasLocally(bench, third, 'LLEN wide', 5000);
  },
};

/** The long values do not fit into the part of a log segment that is allocated in advance. */
const FAILURES: Cases = {
  async 'a full disk without a reserve'(group, bench) {
    const { leader, follower } = group;
    leader.machine.disk.freeBytes = 0;
    await bench.expect(leader, [['APPEND', 'a', filler(300_000)], 300_000]);
    await bench.shows(leader, 'raft', { raft_disk: 'full', raft_role: 'follower' });
    await bench.shows(leader, 'health', { not_ready_reasons: /disk-full/ });
    await bench.expect(follower, ['APPEND a b', 300_001], ['WAIT 2 50', 1]);
    leader.machine.disk.freeBytes = Infinity;
    await bench.logs(leader, /the disk is full. This node stores no log entries/, /the disk accepts writes again/);
    await hasLocally(bench, leader, 'STRLEN a', 300_001);
  },

  async 'a write that needs the reserve'(group, bench) {
    const { leader, third } = group;
    const reserved = (): number => filesOf(third, /\/reserve$/)[0][1].content.size;
    await bench.configure(third, { 'raft-reserve': '512kb' });
    await bench.until('the reserve', () => (reserved() >= 2 ** 19 ? null : `it has ${reserved()} bytes`));
    third.machine.disk.freeBytes = 0;
    await bench.expect(leader, [['SET', 'a', filler(300_000)], 'OK'], ['WAIT 2 0', 2]);
    await bench.shows(third, 'raft', { raft_disk: 'full' });
    await bench.expect(leader, ['ACL SETUSER ann on nopass', 'OK']);
    await bench.eventually(third, 'ACL USERS', /'ann'/);
    third.machine.disk.freeBytes = Infinity;
    await bench.logs(third, /The disk has space again/);
    await bench.configure(third, { 'raft-reserve': '0' });
  },

  async 'a failed sync'(group, bench) {
    const { leader, follower } = group;
    leader.life.hadDiskError = true;
    leader.machine.syncFailureChance = 1;
    await bench.expect(follower, ['INCR n', 1]);
    await bench.logs(leader, /the disk has failed .*This node does not participate in the group/);
    leader.machine.syncFailureChance = 0;
    await bench.shows(leader, 'raft', { raft_disk: 'failed', raft_role: 'follower' });
    await bench.shows(leader, 'health', { not_ready_reasons: /disk-failed/ });
    await bench.expect(leader, ['INCR n', 2], ['WAIT 2 50', 1]);
    await bench.restart(leader);
    await hasLocally(bench, leader, 'GET n', 2);
  },

  async 'damaged files'(group, bench) {
    const { leader, third } = group;
    const { disk } = third.machine;
    for (const value of ['early', 'later', 'third'])
      await bench.expect(leader, [`SET a ${value}`, 'OK'], ['WAIT 2 0', 2]);
    bench.kill(third);
    const [[, vote]] = filesOf(third, /\/vote$/);
    const [, segment] = disk.files().find(([, { content }]) => content.view().includes('early'))!;
    for (const [file, at, length, message] of [
      [vote, 0, vote.content.size, /both checksums are wrong/],
      [segment, segment.content.view().indexOf('early'), 1, /log entry \d+ .*wrong checksum/],
    ] as const) {
      const intact = Buffer.from(file.content.view());
      disk.write(file, Buffer.alloc(length, '#'), at);
      await bench.refusesToStart(third, {}, message);
      disk.write(file, intact, 0);
    }
    await bench.start(third);
    await hasLocally(bench, third, 'GET a', 'third');
  },

  async 'the directory is removed'({ leader, follower }, bench) {
    const [[path]] = filesOf(leader, /\/identity$/);
    leader.machine.disk.remove(path);
    await bench.shows(leader, 'raft', { raft_disk: 'failed', raft_role: 'follower' });
    await bench.expect(follower, ['INCR n', 1]);
    bench.kill(leader);
    await bench.refusesToStart(leader, {}, /identity.*the file is missing/);
  },
};

export const DISK_DRILLS = {
  'snapshots of a group': drillOf(SNAPSHOTS, { shards: '4', 'raft-log-keep': '0' }, COPIES_IN_PARTS),
  'failing disks of a group': drillOf(FAILURES),
} satisfies Record<string, Drill>;
