/**
 * Driver scenarios that random runs rarely reach. Each starts with three healthy nodes, led by node 1, and ends with
 * equal data.
 */
import assert from 'node:assert/strict';
import type { NodeId } from '../../../src/features/raft/core/raft-types.ts';
import { CALM } from './conditions.ts';
import { type NodeDeps, type Request, TIMING } from './simulation-parts.ts';
import { get, incr, StoryGroup, set } from './story-group.ts';
import { VirtualTime } from './virtual-time.ts';

export const STORIES = {
  'a snapshot with uncommitted writes never counts'(group) {
    group.ask(1, set(0, 1));
    group.network.isolate(1);
    group.send(1, set(0, 2));
    const saved = group.begin(1, (done) => group.region(1).saveSnapshot(done));
    group.ask(group.successor(), set(1, 3));
    group.network.heal();
    saved();
    group.restart(1);
    group.takeOver(1);
    assert.equal(group.ask(1, get(0)), 1, 'a write that was never committed came back');
  },

  'a deposed leader shows nothing of its uncommitted writes'(group) {
    group.ask(1, set(0, 1));
    group.network.isolate(1);
    const [write, read, otherRead] = [set(0, 2), get(0, 'lease'), get(4, 'lease')].map((one) => group.send(1, one));
    assert.equal(write(), 'unknown', 'a write was answered without a majority');
    assert.equal(read(), 'refused', 'a read showed an uncommitted write');
    assert.equal(otherRead(), 0);
    group.successor();
    group.network.heal();
    group.takeOver(1);
    assert.equal(group.ask(1, get(0)), 1, 'memory kept an uncommitted write');
  },

  'a leader that wakes from a pause has no lease'(group) {
    const old = group.node(1);
    group.ask(1, set(0, 1));
    group.network.isolate(1);
    old.pausedUntilMs = group.time.nowMs + 10 * TIMING.electionMs;
    group.ask(group.successor(), set(0, 2));
    // The read arrives before the driver's next tick.
    old.pausedUntilMs = 0;
    assert.equal(group.ask(1, get(0, 'lease')), 'refused', 'a stale read');
    group.network.heal();
  },

  'a lease lasts only as long as the followers promise'(group) {
    group.setTimeouts(2000, 100, 100);
    group.network.isolate(1);
    group.checkLeaseEnds();
  },

  'a follower keeps its promise when its timeout is lowered'(group) {
    group.setTimeouts(2000, 2000, 2000);
    assert.ok(group.region(1).status.leaseUntilMs > group.node(1).nowMs() + 1500, 'the lease has not grown');
    group.network.cut(2, 1);
    group.network.cut(3, 1);
    group.setTimeouts(2000, 100, 100);
    group.network.isolate(1);
    group.checkLeaseEnds();
  },

  'a follower keeps its promise over restarts with a lower timeout'(group) {
    group.setTimeouts(2000, 2000, 2000);
    group.network.isolate(1);
    for (let round = 0; round < 2; round++) {
      group.setTimeouts(2000, 100, 100);
      for (const id of [2, 3]) group.restart(id);
    }
    group.checkLeaseEnds();
    group.until('shorter stored promises', () => [2, 3].every((id) => group.storedPromises.get(id) === 100));
  },

  'one follower can ask for more regions'(group) {
    group.node(3).wantedRegions = () => 4;
    group.until('four regions', () => [0, 1, 2, 3].every((region) => group.leader(region)));
    group.wantedRegions = 4;
  },

  'a removed node does not keep a region'(group) {
    group.conditions.gathersLeaders = false;
    group.join();
    group.join();
    group.until('five members', () => group.members().length === 5);
    group.wantedRegions = 2;
    group.until('node 2 to lead region 1', () => group.leader(1)?.id === 2);
    group.converge();
    // Node 2 never learns of its removal, and the node that should lead next is down.
    group.node(3).crash();
    group.network.cut(1, 2, 4 * TIMING.electionMs);
    assert.equal(
      group.order(1, (region, done) => region.removeMember(2, done)),
      'ok',
    );
    group.until('region 1 to follow', () => group.region(1, 1).status.members.nodes.length === 4);
    group.restart(3);
  },

  'a token of a new region does not pass at a node that lacks the split'(group) {
    group.network.isolate(3);
    group.wantedRegions = 2;
    group.until('a write', () => group.leader(1)?.id === 1 && group.ask(1, set(3, 7)) === 7);
    const read: Request = { kind: 'get', key: 3, mode: { region: 1, index: group.region(1, 1).status.committed } };
    assert.equal(group.ask(3, read), 'refused');
    group.network.heal();
    group.converge();
    assert.equal(group.ask(3, read), 7);
  },

  // This scenario needs no assertion, because the invariants check each election against the leases of the other nodes.
  'a lease on a slow clock ends before fast clocks elect'(group) {
    group.conditions.latencyMs = 0.1;
    for (const node of group.nodes) node.setClockRate(node.id === 1 ? 1 - TIMING.drift : 1 + TIMING.drift);
    for (let i = 0; i < 200; i++) {
      group.ask(1, get(0));
      group.network.isolate(1);
      group.successor();
      group.network.heal();
      group.converge();
      group.takeOver(1);
    }
  },

  'a session outlives its leader'(group) {
    assert.deepEqual([group.ask(1, incr(1)), group.ask(1, incr(2))], [1, 2]);
    assert.equal(group.ask(1, incr(1)), 'refused', 'a late request ran again');
    group.takeOver(2);
    assert.equal(group.ask(2, incr(2)), 2, 'the next leader does not know the session');
    assert.equal(group.ask(2, get(0)), 2);
  },

  'a node that loads keeps acknowledging'(group) {
    group.node(3).crash();
    group.conditions.workMs = 2000;
    group.restart(2);
    assert.equal(group.ask(1, set(0, 1)), 1);
    assert.equal(group.region(2).status.applied, 0);
    group.conditions.workMs = CALM.workMs;
    group.restart(3);
  },

  'a node that loads leaves the election to others'(group) {
    for (let i = 0; i < 10; i++) {
      group.conditions.workMs = 3000;
      group.restart(2);
      group.time.pass(5);
      group.conditions.workMs = CALM.workMs;
      group.node(1).crash();
      assert.equal(group.successor(), 3);
      group.restart(1);
      group.converge();
      group.takeOver(1);
      group.converge();
    }
  },

  'a node that loads gets the snapshot only a few times'(group) {
    group.node(3).crash();
    group.ask(1, set(0, 1));
    group.saveSnapshot(1);
    group.until('node 2 to rest', () => group.region(2).status.applied === group.region(1).status.lastIndex);
    group.conditions.workMs = 1e9;
    group.restart(3);
    group.time.pass(40 * TIMING.electionMs);
    assert.equal(group.countNotes('sends the snapshot'), 5);
    group.conditions.workMs = CALM.workMs;
    group.restart(3);
  },

  'a leader whose disk hangs hands over'(group) {
    group.conditions.syncMs = 1e9;
    group.conditions.latencyMs = 20;
    const write = group.send(1, set(0, 1));
    group.time.pass(8);
    Object.assign(group.conditions, CALM);
    assert.equal(write(), 1);
    group.successor();
    group.restart(1);
  },

  'a hand-over leaves no write in doubt'(group) {
    const outcomes = group.keepWriting(300);
    group.takeOver(2);
    group.assertNoneInDoubt(outcomes, 300);
  },

  'a hand-over to a lost node ends, and writes go on'(group) {
    group.network.isolate(2);
    assert.match(
      group.order(1, (region, done) => region.handOver(2, done)),
      /in time/,
    );
    group.until('writes', () => group.ask(1, set(0, 1)) === 1);
    group.network.heal();
  },

  'the removal of the leader leaves no write in doubt'(group) {
    const outcomes = group.keepWriting(100);
    assert.equal(
      group.order(1, (region, done) => region.removeMember(1, done)),
      'ok',
    );
    group.assertNoneInDoubt(outcomes, 100);
    group.successor();
    assert.equal(group.members().length, 2);
  },

  'a removal waits for a lagging voter, and writes go on'(group) {
    const { peers } = group.region(1);
    const { send } = peers;
    peers.send = (message) =>
      send(message.kind === 'append' && message.to === 3 ? { ...message, entries: [] } : message);
    group.ask(1, set(0, 1));
    group.time.pass(TIMING.electionMs);
    const removed = group.begin(1, (done) => group.region(1).removeMember(2, done));
    group.time.pass(3 * TIMING.electionMs);
    assert.equal(group.ask(1, set(0, 2)), 2);
    peers.send = send;
    assert.equal(removed(), null);
    assert.equal(group.members().length, 2);
  },

  'a removal that would stop the group is refused'(group) {
    const remove = (id: NodeId) => group.order(1, (region, done) => region.removeMember(id, done));
    group.node(3).crash();
    group.time.pass(2 * TIMING.electionMs);
    assert.match(remove(2), /too few/);
    assert.match(remove(9), /not a member/);
    assert.deepEqual([remove(3), remove(2)], ['ok', 'ok']);
    assert.match(remove(1), /last voter/);
  },

  'a leader with a full disk hands over, and returns when there is space'(group) {
    group.node(1).disk.state = 'full';
    const outcomes = group.keepWriting(100);
    group.successor();
    group.assertNoneInDoubt(outcomes, 100);
    group.node(1).disk.state = 'ok';
  },

  'a leader that lives on its reserve hands over to a member with space, and does not get the lead back'(group) {
    for (let id = group.join(); id < 5; id = group.join()) group.converge();
    group.until('five members', () => group.members().length === 5);
    group.converge();
    group.node(2).space.isLow = true;
    group.time.pass(TIMING.electionMs);
    group.node(1).space.isLow = true;
    const successor = group.successor();
    assert.ok(successor > 2);
    assert.equal(group.region(successor).status.isGroupFull, false);
    assert.match(
      group.order(1, (region, done) => region.takeOver(done)),
      /did not transfer leadership/,
    );
  },

  'a group is full while no majority has space, and still elects, commits and compacts'(group) {
    const isFull = () => group.leader()?.regions.all[0].status.isGroupFull;
    group.node(3).space.isLow = true;
    group.time.pass(2 * TIMING.electionMs);
    assert.equal(isFull(), false);
    group.network.isolate(2);
    group.until('a full group', () => isFull() === true);
    group.network.heal();
    group.until('a group with space', () => isFull() === false);
    for (const { space } of group.nodes) space.isLow = true;
    group.node(1).crash();
    const successor = group.successor();
    assert.equal(group.ask(successor, set(0, 1)), 1);
    group.until('a full group', () => isFull() === true);
    const { store } = group.region(successor);
    group.until('an empty log', () => store.firstIndex > store.lastIndex);
    group.restart(1);
    group.node(successor).space.isLow = false;
    group.until('a group with space', () => isFull() === false);
  },

  'a follower without space for the log that it lacks gets a new snapshot'(group) {
    group.conditions.logKeepBytes = 1e9;
    Object.assign(group.node(3).space, { isLow: true, canLend: false });
    for (let i = 0; i < 60; i++) assert.equal(group.ask(1, set(0, i)), i);
    const { status } = group.region(3);
    assert.ok(status.stored < group.region(1).status.committed, 'the log has taken the space for a snapshot');
    group.until('the follower to catch up', () => status.stored === group.region(1).status.committed);
    assert.ok(group.countNotes('installed') > 0);
  },

  'a full node rests after a slow snapshot, but not once keys are deleted'(group) {
    const { status } = group.region(3);
    group.conditions.saveMs = 10 * TIMING.electionMs;
    Object.assign(group.node(3).space, { isLow: true, snapshotBytes: 100 });
    group.until('a snapshot', () => status.snapshotIndex > 0);
    group.conditions.saveMs = CALM.saveMs;
    group.ask(1, set(0, 1));
    group.time.pass(8 * TIMING.electionMs);
    assert.ok(status.snapshotIndex < status.applied);
    group.node(3).space.snapshotBytes = 50;
    group.time.pass(2 * TIMING.electionMs);
    assert.equal(status.snapshotIndex, status.applied);
  },

  'a follower that has spent its reserve goes on when the group needs it'(group) {
    Object.assign(group.node(3).space, { isLow: true, canLend: false });
    group.holdSnapshots();
    for (let i = 0; !group.countNotes('stores no log entries'); i++) group.ask(1, set(0, i));
    group.node(1).crash();
    assert.equal(group.ask(group.successor(), set(0, 99)), 99);
    group.restart(1);
  },

  'a follower whose disk hangs says so, although its data is fresh'(group) {
    const region = group.region(3);
    const append = region.store.append.bind(region.store);
    region.store.append = (...args) => {
      region.store.append = append;
      group.node(3).after(20 * TIMING.electionMs, () => append(...args));
    };
    group.ask(1, set(0, 1));
    group.until('the report', () => region.status.disk === 'hanging');
    assert.ok(region.isFresh(group.node(3).nowMs()));
    group.until('the end of the write', () => region.status.disk === 'ok');
  },

  'a failed disk stays failed until the restart'(group) {
    group.node(2).disk.state = 'failed';
    group.ask(1, set(0, 1));
    group.node(2).disk.state = 'ok';
    group.time.pass(5 * TIMING.electionMs);
    group.node(3).crash();
    assert.equal(group.ask(1, set(0, 2)), 'unknown');
    group.restart(2);
    group.restart(3);
  },

  'writes share log entries, and memory keeps few log entries for a lost follower'(group) {
    const { log } = group.region(1).core;
    group.node(3).crash();
    group.conditions.syncMs = 4;
    const outcomes = group.keepWriting(1500);
    group.until('all answers', () => outcomes.length === 1500);
    assert.ok(log.lastIndex < 750 && log.recentBytes <= 4 * CALM.batchBytes);
    group.restart(3);
  },

  'a split sends no data and leaves no write in doubt'(group) {
    group.saveSnapshot(1);
    const outcomes = group.keepWriting(300);
    group.conditions.gathersLeaders = false;
    group.wantedRegions = 4;
    group.assertNoneInDoubt(outcomes, 300);
    const leaders = () => [0, 1, 2, 3].map((region) => group.leader(region)?.id).join();
    group.until('the leaders to spread', () => leaders() === '1,2,3,1');
    group.conditions.gathersLeaders = true;
    group.until('the leaders to gather', () => leaders() === '1,1,1,1');
    assert.equal(group.countNotes('sends the snapshot'), 0);
  },

  'a leader whose disk fails during a split steps down, although a task is pending'(group) {
    const region = group.region(1);
    const { leadership } = region.core;
    const { propose } = leadership!;
    leadership!.propose = (kind, bytes) => {
      const index = propose.call(leadership, kind, bytes);
      if (kind !== 'split') return index;
      region.disks.fail('broken');
      region.amendMembers(
        (members) => members,
        () => {},
      );
      return index;
    };
    group.wantedRegions = 2;
    group.until('the failure', () => region.status.disk === 'failed');
    group.time.pass(5 * TIMING.electionMs);
    assert.ok(region.core.leadership !== leadership, 'node 1 still leads');
    group.successor();
    group.restart(1);
  },

  'a snapshot tells a node of the splits that it has missed'(group) {
    group.node(3).crash();
    for (const key of [0, 1, 2, 3]) group.ask(1, set(key, 7));
    group.wantedRegions = 4;
    group.until('four regions', () => [0, 1, 2, 3].every((region) => group.leader(region)));
    group.saveSnapshot(1);
    group.restart(3);
    group.join();
    group.until('two installations', () => group.countNotes('installed') === 2);
  },

  'a disk that has no space for a missed split does not end the node'(group) {
    group.node(3).crash();
    group.wantedRegions = 2;
    group.until('two regions', () => group.leader(1) !== undefined);
    group.saveSnapshot(1);
    group.restart(3);
    const region = group.region(3);
    const receive = region.receiveSnapshot.bind(region);
    region.receiveSnapshot = (offer, path) => {
      region.receiveSnapshot = receive;
      group.node(3).disk.state = 'full';
      receive(offer, path);
    };
    group.until('the full disk', () => group.countNotes('the disk is full') > 0);
    group.node(3).disk.state = 'ok';
  },

  'transfers that keep failing do not keep the log from being shortened'(group) {
    group.saveSnapshot(1);
    const { peers, status } = group.region(1);
    const { sendSnapshot } = peers;
    const { snapshotIndex } = status;
    peers.sendSnapshot = (_offer, _path, done) =>
      group.node(1).after(3 * TIMING.electionMs, () => done(new Error('no space')));
    for (let i = 0; i < 2; i++) {
      group.join();
      group.time.pass(2 * TIMING.electionMs);
    }
    group.conditions.snapshotAfterBytes = 1;
    group.until('the next snapshot', () => status.snapshotIndex > snapshotIndex);
    peers.sendSnapshot = sendSnapshot;
  },

  'a new region outlives the only node that has made it'(group) {
    group.ask(1, set(3, 7));
    group.converge();
    group.network.isolate(3);
    group.network.silenced.add(1);
    group.wantedRegions = 2;
    // Node 2 stores the split entry, but does not learn that it is committed.
    const { log } = group.region(2).core;
    for (const before = log.lastIndex; log.lastIndex === before;) group.time.pass(0.1);
    group.network.cut(1, 2);
    group.until('the split', () => group.region(1, 1) !== undefined);
    group.node(2).crash();
    // A snapshot of region 0 taken now would replace the logs of nodes 2 and 3, although it lacks the key that moved to
    // region 1.
    group.begin(1, (done) => group.region(1).saveSnapshot(done));
    group.time.pass(50);
    group.network.heal();
    group.network.silenced.add(1);
    group.until('a write', () => group.ask(1, set(0, 1)) === 1);
    group.begin(1, (done) => group.region(1).saveSnapshot(done));
    group.time.pass(50);
    group.restart(2);
    group.until('node 2 to learn of the split', () => group.region(2, 1) !== undefined);
    group.node(1).crash();
    group.network.heal();
    group.until('the key', () => group.ask(group.successor(1), get(3)) === 7);
    group.restart(1);
  },

  'followers that cannot apply a log entry go on storing, serve nothing, and are repaired'(group) {
    const release = group.holdSnapshots();
    const { term } = group.region(1).core;
    group.writeBadEntry(5);
    group.untilDiscarded(2, 3);
    group.until('the snapshot', () => group.region(1).status.snapshotIndex > 0);
    assert.equal(group.ask(1, set(1, 6)), 6);
    assert.equal(group.ask(2, get(0, 'stale')), 'refused');
    assert.match(
      group.order(1, (region, done) => region.handOver(2, done)),
      /repairs its data/,
    );
    assert.match(
      group.order(2, (region, done) => region.takeOver(done)),
      /repairs its data/,
    );
    const { lastIndex } = group.region(2).store;
    release();
    group.until('the repair', () => group.region(2).status.failure === null);
    assert.equal(group.region(2).store.lastIndex, lastIndex, 'acknowledged log entries were dropped');
    group.converge();
    assert.deepEqual([group.region(2).status.repairs, group.region(2).core.term], [1, term]);
    for (const id of [1, 2, 3]) group.restart(id);
    group.converge();
    assert.equal(group.countNotes('has discarded'), 2);
  },

  'nodes without data elect the one that has a snapshot'(group) {
    group.holdSnapshots();
    group.writeBadEntry(5);
    group.until('the snapshot', () => group.region(1).status.snapshotIndex > 0);
    group.node(1).crash();
    group.restart(2);
    const terms = () => [2, 3].map((id) => group.region(id).core.term);
    group.until('the way out', () => group.countNotes('no leader that could repair') === 2);
    const before = terms();
    group.time.pass(20 * TIMING.electionMs);
    assert.deepEqual(terms(), before, 'a node without data has campaigned');
    group.restart(1);
    group.converge();
    assert.equal(group.ask(1, get(0)), 5);
  },

  'nodes that have lacked memory exit if no leader repairs them, and then apply the log entry'(group) {
    group.applyError = { message: 'SET "k" in database 0: OOM', lacksMemory: true };
    group.holdSnapshots();
    group.writeBadEntry(5);
    group.untilDiscarded(2, 3);
    group.node(1).crash();
    group.until('the exits', () => !group.node(2).isUp && !group.node(3).isUp);
    group.isBadEntry = () => false;
    for (const id of [1, 2, 3]) group.restart(id);
    group.converge();
  },

  'a node without data passes on a log that is longer than that of the node with data'(group) {
    group.ask(1, set(0, 1));
    group.converge();
    group.holdSnapshots();
    group.node(3).cannotApply = () => true;
    group.network.isolate(2);
    group.ask(1, set(0, 2));
    group.untilDiscarded(3);
    group.node(3).cannotApply = () => false;
    group.node(1).crash();
    group.network.heal();
    assert.equal(group.ask(group.successor(), get(0)), 2);
    group.restart(1);
  },

  'a leader repairs its followers before it hands over'(group) {
    group.conditions.saveMs = 3 * TIMING.electionMs;
    group.writeBadEntry(5);
    group.until('the reports', () =>
      (group.region(1).core.leadership?.followers ?? []).every(({ failedIndex }) => failedIndex > 0),
    );
    group.begin<void>(1, (done) => group.node(1).regions.retire(done))();
    group.node(1).crash();
    assert.equal(group.ask(group.successor(), get(0)), 5);
    group.restart(1);
  },

  'a split just after a bad log entry does not hold up the repair'(group) {
    // Delay the followers' applies, so that the leader splits the region before they report their failure.
    for (const id of [2, 3]) {
      const { data } = group.region(id);
      const apply = data.apply.bind(data);
      data.apply = (...args) => group.node(id).after(TIMING.electionMs, () => apply(...args));
    }
    group.writeBadEntry(5);
    group.wantedRegions = 2;
    group.until('the split', () => group.region(1, 1) !== undefined);
    assert.equal(group.countNotes('has discarded'), 0);
    group.converge();
    assert.equal(group.ask(group.leader()!.id, get(0)), 5);
  },

  'a follower whose disk is an old copy is a learner until it has caught up'(group) {
    group.ask(1, set(0, 1));
    group.converge();
    group.node(3).crash();
    // Restore the oldest possible copy of the disk: an empty disk, from before the first log entry.
    group.node(3).remains = group.parts.newDisk();
    group.restart(3);
    group.until('the demotion', () => group.region(1).status.members.nodes.some(({ isVoter }) => !isVoter));
    group.converge();
    assert.equal(group.countNotes('is an old copy'), 1);
    group.node(2).crash();
    assert.equal(group.ask(1, set(0, 2)), 2);
    group.restart(2);
  },

  'two old copies at once never leave the leader as the only voter'(group) {
    group.ask(1, set(0, 1));
    group.converge();
    for (const id of [2, 3]) {
      group.node(id).crash();
      group.node(id).remains = group.parts.newDisk();
      group.restart(id);
    }
    const { stale, status } = group.region(1);
    const voterCounts = new Set<number>();
    group.until('both to be replaced', () => {
      voterCounts.add(status.members.nodes.filter(({ isVoter }) => isVoter).length);
      return stale.count === 2 && stale.ids.size === 0;
    });
    assert.equal(Math.min(...voterCounts), 2);
  },

  'an old copy of the disk of a leader is noticed two leaders later'(group) {
    group.ask(1, set(0, 1));
    group.time.pass(2 * TIMING.electionMs);
    group.node(1).crash();
    group.node(1).remains = group.parts.newDisk();
    const successor = group.successor();
    // Restart the next leader, so that it can learn how far node 1 had stored the log only from a leader that never had
    // contact with node 1.
    const next = successor === 2 ? 3 : 2;
    group.restart(next);
    group.time.pass(10 * TIMING.electionMs);
    group.takeOver(next);
    group.restart(1);
    group.until('the demotion', () => group.region(next).status.members.nodes.some(({ isVoter }) => !isVoter));
    group.converge();
    assert.equal(group.countNotes('is an old copy'), 1);
  },

  'an old copy that no leader can notice still catches up'(group) {
    group.ask(1, set(0, 1));
    group.converge();
    for (const node of group.nodes) node.crash();
    group.node(3).remains = group.parts.newDisk();
    for (const id of [1, 2, 3]) group.restart(id);
    group.converge();
    assert.equal(group.countNotes('is an old copy'), 0);
  },
} satisfies Record<string, (group: StoryGroup) => void>;

export type StoryName = keyof typeof STORIES;

export function tellStory(name: StoryName, parts: NodeDeps): void {
  const group = new StoryGroup(new VirtualTime(1), { ...CALM }, parts);
  group.form();
  group.converge();
  try {
    STORIES[name](group);
    group.converge();
  } finally {
    if (process.env['RAFT_TRACE']) group.trace(console.log);
  }
}
