/** The metrics of a replica's link and of a master's replicas, with the names and labels of redis_exporter. */
import type { MetricText } from './metric-text.ts';

/** Adds the replication metrics, which are derived from the INFO fields in `fields`. */
export function addReplicationMetrics(metrics: MetricText, fields: ReadonlyMap<string, string>): void {
  const status = fields.get('master_link_status');
  if (status !== undefined) {
    const master = { master_host: fields.get('master_host') ?? '', master_port: fields.get('master_port') ?? '' };
    metrics.begin('redis_master_link_up', 'gauge', 'Whether the link to the master is up.');
    metrics.sample('redis_master_link_up', master, +(status === 'up'));
  }
  const holdsWrites = +(fields.get('repl_lag_holds_writes') === '1');
  metrics.single('skein_repl_lag_holds_writes', 'gauge', 'Whether writes wait because of repl-lag-limit.', holdsWrites);
  const missing = Number(fields.get('min_replicas_missing') ?? 0);
  metrics.single('skein_min_replicas_missing', 'gauge', 'Good replicas that min-replicas-to-write lacks.', missing);
  const replicas = new Map<string, Record<string, string>>();
  for (const [name, line] of fields) {
    if (!/^slave\d+$/.test(name)) continue;
    const replica = Object.fromEntries(line.split(',').map((pair) => pair.split('=')));
    const key = `${replica.ip} ${replica.port} ${replica.state}`;
    // Skip Raft followers, which have no offset. If several replicas announce the same address, keep the one with the
    // lowest offset.
    if (replica.offset !== undefined && !(Number(replicas.get(key)?.['offset']) < Number(replica.offset)))
      replicas.set(key, replica);
  }
  const gauge = (name: string, help: string, field: string): void =>
    metrics.each(
      `redis_connected_slave_${name}`,
      'gauge',
      help,
      [...replicas.values()],
      ({ ip, port, state }) => ({ slave_ip: ip, slave_port: port, slave_state: state }),
      (replica) => Number(replica[field]),
    );
  gauge('offset_bytes', 'The offset that the replica has acknowledged.', 'offset');
  gauge('lag_seconds', 'Time since the last acknowledgement from the replica.', 'lag');
}
