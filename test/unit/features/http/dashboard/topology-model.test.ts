import { expect, test } from 'vitest';
import { InfoFields } from '../../../../../src/features/http/dashboard/page/server-snapshot.ts';
import {
  clusterTopology,
  raftTopology,
  replicationTopology,
  type TopologyNode,
} from '../../../../../src/features/http/dashboard/page/topology/topology-model.ts';

const infoOf = (...lines: string[]) => new InfoFields(lines.join('\r\n'));

function linesOf({ address, role, problem, facts, copies }: TopologyNode): string[] {
  return [[address, role, problem, ...facts].filter(Boolean).join(', '), ...copies.flatMap(linesOf)];
}

test('each Raft region has its own slots, leader and lags', () => {
  const { groups } = raftTopology(
    infoOf(
      ...['shards:4', 'raft_node_id:1', 'raft_regions:2', 'raft_lag0:2=0,3=5'],
      'raft_region0:shards=0-0,state=leading,term=2,leader_id=1,data_age_ms=0,disk=ok',
      'raft_region1:shards=1-3,state=following,term=3,leader_id=0,data_age_ms=-1,disk=full',
      'raft_member1:host=a,port=1,voter=1,reachable=1',
      'raft_member2:host=b,port=1,voter=1,reachable=1',
      'raft_member3:host=c,port=1,voter=0,reachable=0',
    ),
  );
  expect(groups.map(({ slots }) => slots)).toEqual([[[0, 4095]], [[4096, 16_383]]]);
  expect(linesOf(groups[0].root)).toEqual([
    'a:1, leader, node 1, term 2',
    'b:1, follower, node 2, up to date',
    'c:1, learner, unreachable, node 3, 5 log entries behind',
  ]);
  expect(linesOf(groups[1].root).slice(0, 2)).toEqual([
    'No leader, no writes',
    'a:1, follower, disk full, node 1, not caught up',
  ]);
});

test('a Raft leader shows its replicas beside its followers', () => {
  const { groups } = raftTopology(
    infoOf(
      ...['shards:4', 'raft_node_id:1', 'raft_lag0:2=0', 'master_repl_offset:100'],
      'raft_region0:shards=0-3,state=leading,term=2,leader_id=1,data_age_ms=0,disk=ok',
      ...['raft_member1:host=a,port=1,voter=1,reachable=1', 'raft_member2:host=b,port=1,voter=1,reachable=1'],
      ...['slave0:ip=b,port=1,state=online', 'slave1:ip=far,port=2,state=online,offset=100,lag=1'],
    ),
  );
  expect(linesOf(groups[0].root).slice(1)).toEqual([
    'b:1, follower, node 2, up to date',
    expect.stringMatching(/^far:2, replica, up to date, last ack/),
  ]);
});

test('a replica is shown below its master and above its own replicas', () => {
  const info = infoOf(
    ...['role:slave', 'tcp_port:2', 'master_host:a', 'master_port:1', 'master_link_status:down'],
    ...['master_repl_offset:100', 'slave_priority:100', 'slave0:ip=c,port=3,state=online,offset=60,lag=1'],
  );
  expect(linesOf(replicationTopology(info, 'b').groups[0].root)).toEqual([
    'a:1, master',
    'b:2, replica, link down, offset 100',
    'c:3, replica, 40 B behind, last ack 1 s ago',
  ]);
});

test('the shards of a cluster are in the order of their slots', () => {
  const nodes = [
    'A a:1@9 master,fail - 0 0 1 disconnected 101-200',
    'B b:1@9 myself,master - 0 0 2 connected 0-99 100 [5->-A]',
    'C c:1@9 slave B 0 0 2 connected',
  ];
  const offsets = [
    ['id', 'B', 'replication-offset', 30],
    ['id', 'C', 'replication-offset', 20],
  ];
  const { groups } = clusterTopology(nodes.join('\n'), [['nodes', offsets]]);
  expect(groups[0].slots.flat()).toEqual([0, 99, 100, 100]);
  expect(groups.map(({ root }) => linesOf(root))).toEqual([
    ['b:1, master, B, 1 slot moving', 'c:1, replica, C, 10 B behind'],
    ['a:1, master, failed, A'],
  ]);
});
