/** Splits of regions, commands that span regions, and leaders that are spread across the members. */
import { PORT } from '../../server.ts';
import type { Drill } from '../bench.ts';
import { type Cases, drillOf, idOf } from './group.ts';
import { expectReports } from './reports.ts';

/** Of four shards, these keys are in the first and in the last. */
const [LOW, HIGH] = ['{b}', '{a}'];

const CASES: Cases = {
  async 'a split that a member misses'(group, bench) {
    const { leader, follower, third } = group;
    await bench.expect(leader, [`TS.CREATE s${LOW}`, 'OK'], [`TS.CREATE s${HIGH}`, 'OK']);
    await bench.expect(
      leader,
      [`TS.CREATERULE s${LOW} s${HIGH} AGGREGATION sum 10`, 'OK'],
      ['CONFIG SET raft-regions 2', /a split would separate the keys of/],
      ['CONFIG SET raft-regions 4', /a split would separate the keys of/],
      ['CONFIG SET raft-regions 5', /there cannot be more regions than the 4 shards/],
      ['FLUSHALL', 'OK'],
      [`MSET ${LOW} 1 ${HIGH} 2`, 'OK'],
      ['BGREWRITEAOF', /^Background/],
    );
    await bench.logs(leader, /saved a snapshot/);
    bench.kill(third);
    await bench.configure(follower, { 'raft-regions': '2' });
    for (const server of [leader, follower]) {
      await bench.logs(server, /split off shards 2 to 3 as region 1/);
      await bench.shows(server, 'raft', { raft_regions: 2, raft_region1: /^shards=2-3,.*leader_id=[1-9]/ });
    }
    await bench.expect(leader, [`INCR ${LOW}`, 2], [`INCR ${HIGH}`, 3]);
    for (const server of [leader, follower]) {
      await bench.eventually(server, 'BGREWRITEAOF', /^Background/);
      await bench.logs(server, /region 1: saved a snapshot/);
    }
    await bench.restart(third);
    await bench.shows(third, 'raft', { raft_region0: /^shards=0-1,/, raft_region1: /^shards=2-3,.*data_age_ms=\d/ });
    const reader = await group.client(third, ['READONLY', 'OK']);
    await reader.expect([`GET ${LOW}`, 2], [`GET ${HIGH}`, 3], ['DBSIZE', 2]);
  },

  async 'commands that span regions'(group, bench) {
    const { leader, follower, third } = group;
    await expectReports(group, [leader, leader]);
    for (const server of [leader, follower])
      await bench.expect(
        server,
        ['FLUSHALL', 'OK'],
        ['RANDOMKEY', null],
        [`RPUSH list${HIGH} 2 1`, 2],
        ['RANDOMKEY', `list${HIGH}`],
        ['KEYS *', `[ 'list${HIGH}' ]`],
        [`SORT list${HIGH}`, "[ '1', '2' ]"],
        [`SORT list${HIGH} BY weight*`, /^CROSSSLOT/],
        [`SORT list${HIGH} STORE ${LOW}`, /^CROSSSLOT/],
        ['FLUSHDB', 'OK'],
        ['SCAN 0', /, \[] ]$/],
        ['MULTI', 'OK'],
        ['PING', 'QUEUED'],
        ['EXEC', "[ 'PONG' ]"],
        ['FUNCTION FLUSH', 'OK'],
        ['PUBLISH c m', 0],
        ['FEED READ $', /regions/],
        [`INCR ${LOW}`, 1],
        ['WAIT 2 0', 2],
        ['WAITAOF 1 2 0', '[ 1, 2 ]'],
        [`SET ${LOW} 1`, 'OK'],
        [`SET ${HIGH} 2`, 'OK'],
        ['DBSIZE', 2],
        [`MGET ${LOW} ${HIGH}`, /^CROSSSLOT/],
        ['SWAPDB 0 1', /^CROSSSLOT/],
        [['EVAL', `return redis.call('GET', '${LOW}')`, '1', HIGH], /CROSSSLOT|non local|another region/],
        [['EVAL', 'return 7', '0'], 7],
        [`WATCH ${LOW}`, 'OK'],
        ['MULTI', 'OK'],
        [`INCR ${HIGH}`, 'QUEUED'],
        ['EXEC', /CROSSSLOT/],
      );
    await bench.expect(follower, [`INCR ${HIGH}`, 3]);
    const token = await bench.expect(follower, ['CLIENT TOKEN', /^0:\d+,1:\d+$/]);
    await bench.connect(third).expect([`CLIENT CONSISTENCY AFTER ${token}`, 'OK'], [`GET ${HIGH}`, 3]);
    await bench.shows(third, 'raft', { raft_relayed_commands: 0 });
  },

  async 'a leader of two regions is deposed'(group, bench) {
    const { leader } = group;
    const [client, flusher] = [await group.client(leader), await group.client(leader)];
    await bench.expect(leader, [`SET ${LOW} 0`, 'OK'], ['WAIT 2 0', 2], ['SELECT 1', 'OK'], [`SET ${HIGH} 0`, 'OK']);
    await bench.expect(leader, ['SELECT 0', 'OK']);
    await flusher.expect(['SELECT 1', 'OK']);
    const heal = group.isolate(leader);
    const replies = Promise.all([
      client.expect([`INCR ${LOW}`, 1], [`INCR ${HIGH}`, 1], [`GET ${HIGH}`, 1], [`INCR ${LOW}`, 2]),
      flusher.expect(['FLUSHDB', /^UNKNOWN/]),
    ]);
    await bench.shows(leader, 'raft', { raft_leader_id: 0, raft_state: 'following' });
    await bench.eventually(group.follower, `INCR other${HIGH}`, 1);
    heal();
    await replies;
    await client.expect([`GET ${LOW}`, 2], [`GET ${HIGH}`, 1]);
  },

  async 'leaders that are spread'(group, bench) {
    const { leader, follower, third } = group;
    await bench.expect(leader, [`SET ${LOW} 1`, 'OK'], [`SET ${HIGH} 2`, 'OK']);
    await group.configure({ 'raft-redirect': 'moved' });
    const second = RegExp(`leader_id=${await idOf(bench, follower)},`);
    for (const server of group.members) await bench.shows(server, 'raft', { raft_region1: second });
    await expectReports(group, [leader, follower]);
    // The empty key is in slot 0.
    await bench.expect(follower, ['GET ""', `MOVED 0 ${leader.ip}:${PORT}`], ['PUBLISH c m', 0]);
    await bench.expect(leader, ['GET ""', null]);
    await bench.expect(leader, [`GET ${HIGH}`, RegExp(`^MOVED \\d+ ${follower.ip}:${PORT}$`)], ['DBSIZE', 1]);
    await bench.expect(follower, [`GET ${HIGH}`, 2], ['KEYS *', `[ '${HIGH}' ]`], ['CLIENT TOKEN', /^0:\d+,1:\d+$/]);
    await bench.expect(third, ['MULTI', 'OK'], [`GET ${LOW}`, /^(QUEUED|MOVED)/], ['EXEC', /^(MOVED|EXECABORT)/]);
    await bench.expect(leader, [`CLUSTER FORGET ${await idOf(bench, third)}`, 'OK']);
    await bench.shows(follower, 'raft', { raft_region0: /voters=2,/, raft_region1: /voters=2,/ });

    bench.begin('raft-rescue with regions');
    const { raft_group_id: id } = await bench.at(leader).info('raft');
    for (const server of group.members) bench.kill(server);
    await bench.restart(follower, { 'raft-rescue': id! });
    await bench.expect(follower, [`GET ${LOW}`, 1], [`INCR ${HIGH}`, 3]);
  },
};

export const REGION_DRILLS = {
  'regions of a group': drillOf(CASES, { shards: '4', 'raft-log-keep': '0' }),
} satisfies Record<string, Drill>;
