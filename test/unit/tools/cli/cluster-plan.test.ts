import { expect, test } from 'vitest';
import { planCluster } from '../../../../src/tools/cli/cluster-plan.ts';

const nodesOn = (hosts: string) => [...hosts].map((host, number) => ({ host, number }));

test('the slots are divided as redis-cli does it', () => {
  expect(planCluster(nodesOn('aaa'), 3).map(({ range }) => range.join('-'))).toEqual([
    '0-5460',
    '5461-10922',
    '10923-16383',
  ]);
});

test.each(['aabbcc', 'abcabc', 'aaabbb', 'abcdef', 'aaabbbccc', 'aabbccd'])(
  'on the hosts %s each node has one role, and no replica is on the host of its master',
  (hosts) => {
    const plan = planCluster(nodesOn(hosts), 3);
    const placed = plan.flatMap(({ node, replicas }) => [node, ...replicas]);
    expect(placed.sort((a, b) => a.number - b.number)).toEqual(nodesOn(hosts));
    expect(new Set(plan.map(({ node }) => node.host)).size).toBe(Math.min(3, new Set(hosts).size));
    for (const { node, replicas } of plan) {
      expect(replicas.length).toBeGreaterThanOrEqual(Math.floor(hosts.length / 3) - 1);
      expect(replicas.map(({ host }) => host)).not.toContain(node.host);
    }
  },
);
