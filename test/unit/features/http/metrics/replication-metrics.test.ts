import { expect, test } from 'vitest';
import { MetricText } from '../../../../../src/features/http/metrics/metric-text.ts';
import { addReplicationMetrics } from '../../../../../src/features/http/metrics/replication-metrics.ts';

function samplesOf(fields: Record<string, string>): string[] {
  const metrics = new MetricText();
  addReplicationMetrics(metrics, new Map(Object.entries(fields)));
  return metrics.text.match(/^redis.*/gm) ?? [];
}

test('replicas with the same address produce one metric series, with the lowest offset', () => {
  const line = (offset: number) => `ip=::1,port=7,state=online,offset=${offset},lag=1`;
  expect(samplesOf({ slave0: line(20), slave1: line(9), slave2: line(30) })).toEqual([
    'redis_connected_slave_offset_bytes{slave_ip="::1",slave_port="7",slave_state="online"} 9',
    'redis_connected_slave_lag_seconds{slave_ip="::1",slave_port="7",slave_state="online"} 1',
  ]);
});

test('a Raft follower has no offset metric, and a replica reports its master link status', () => {
  expect(samplesOf({ slave0: 'ip=::1,port=7,state=online', slave_repl_offset: '5' })).toEqual([]);
  expect(samplesOf({ master_link_status: 'down', master_host: 'a', master_port: '1' })).toEqual([
    'redis_master_link_up{master_host="a",master_port="1"} 0',
  ]);
});
