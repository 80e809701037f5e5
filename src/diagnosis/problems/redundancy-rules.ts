/** Rules about the other copies of the data: snapshots, replicas and Raft members. */
import { integer } from '../evidence-text.ts';
import { type Interval, numberOf } from '../interval.ts';
import { type Finding, findingIf, increaseOf, type Rule } from './rule.ts';

/** Replicas acknowledge once per second, so a shorter lag cannot be distinguished from none. */
const MIN_LAG_SECONDS = 3;
const STALE_DATA_MS = 1000;
/** A single failover can take two elections. */
const REPEATED_ELECTIONS = 3;
const KEEP_MEMBERS = 'Do not stop another member in the meantime.';

/** Finds the replicas that have still not acknowledged what the master had written at the start of the interval. */
function laggingReplicas(interval: Interval, seconds: number): Finding[] {
  const online = interval
    .names(/^(slave\d+)$/)
    .filter((field) => interval.text(field).includes('state=online,offset='));
  return online.flatMap((field) => {
    const offset = interval.value(field, 'offset');
    return findingIf(
      seconds >= MIN_LAG_SECONDS && offset > 0 && offset < numberOf(interval.before, 'master_repl_offset'),
      `The replica ${interval.text(field, 'ip')}:${interval.text(field, 'port')} is more than ${Math.floor(seconds)} s ` +
        `and ${integer(interval.value('master_repl_offset') - offset)} bytes behind.`,
      "Check the replica's CPU, disk and network. Do not promote it while it lags.",
    );
  });
}

/** Each new replica needs one full sync. A sync that coincides with an exceeded output limit is probably a retry. */
function expectedFullSyncs(interval: Interval): number {
  const hasDropped = interval.delta('client_output_buffer_limit_disconnections') > 0;
  return hasDropped ? 0 : Math.max(1, interval.value('connected_slaves'));
}

export const REDUNDANCY_RULES: readonly Rule[] = [
  {
    kind: 'persistence-failed',
    severity: 'warning',
    find: (interval) =>
      Object.entries({ rdb_last_bgsave_status: 'snapshot', aof_last_bgrewrite_status: 'AOF rewrite' }).flatMap(
        ([field, job]) =>
          findingIf(
            interval.text(field) === 'err',
            `The last ${job} has failed (${field} in INFO).`,
            'Fix the cause that the log shows, usually space or permissions in dir. Do not restart before that.',
          ),
      ),
  },
  {
    kind: 'replicas-missing',
    severity: 'critical',
    find: (interval) =>
      findingIf(
        interval.value('min_replicas_missing') > 0,
        `Writes are refused, because min-replicas-to-write requires ${integer(interval.value('min_replicas_missing'))} ` +
          `more than the ${integer(interval.value('min_slaves_good_slaves'))} replicas that are connected and current.`,
        'Bring the replicas back. Lower min-replicas-to-write only if writes may have fewer copies.',
      ),
  },
  { kind: 'replica-lag', severity: 'warning', find: (interval, { seconds }) => laggingReplicas(interval, seconds) },
  {
    kind: 'replica-disconnected',
    severity: 'warning',
    find: (interval) =>
      findingIf(
        interval.text('master_link_status') === 'down' && interval.value('ready') === 1,
        `This replica has no link to ${interval.text('master_host')}:${interval.text('master_port')}, and serves stale data.`,
        'Check the master and the network. The log shows why the replica cannot connect.',
      ),
  },
  {
    kind: 'full-syncs-repeated',
    severity: 'warning',
    find: (interval) =>
      increaseOf(
        interval,
        'sync_full',
        'Full syncs of replicas',
        'The log shows why the links break. Raise repl-backlog-size, and client-output-buffer-limit for replicas.',
        expectedFullSyncs(interval) + 1,
      ),
  },
  {
    kind: 'data-omitted',
    severity: 'warning',
    find: (interval) => [
      ...increaseOf(
        interval,
        'unexpected_error_replies',
        'Writes of the master that failed here',
        'The log names the writes. Do not promote this replica before a full sync.',
      ),
      ...increaseOf(
        interval,
        'dialect_omissions',
        'Data left out because the configured dialect cannot express it',
        'See the log. Upgrade the receiving server, or do not use the features that it lacks.',
      ),
    ],
  },
  {
    kind: 'raft-lag',
    severity: 'warning',
    find: (interval) =>
      findingIf(
        interval.value('raft_data_age_ms') > STALE_DATA_MS,
        `This member's data may be ${integer(interval.value('raft_data_age_ms'))} ms old.`,
        "Check this member's disk, CPU and connection to the leader.",
      ),
  },
  {
    kind: 'raft-member-unreachable',
    severity: 'warning',
    find: (interval) =>
      interval
        .names(/^(raft_member\d+)$/)
        .flatMap((field) =>
          findingIf(
            interval.text(field, 'reachable') === '0',
            `The member ${interval.text(field, 'host')}:${interval.text(field, 'port')} cannot be reached.`,
            `Start that member, or repair the network. ${KEEP_MEMBERS}`,
          ),
        ),
  },
  {
    kind: 'raft-stale-disk',
    severity: 'warning',
    find: (interval) =>
      increaseOf(
        interval,
        'raft_stale_disks',
        'Members found with an old copy of their disk',
        `The log names the member, and the group repairs it. ${KEEP_MEMBERS}`,
      ),
  },
  {
    kind: 'raft-elections-repeated',
    severity: 'warning',
    find(interval) {
      const terms = Math.max(0, ...interval.names(/^(raft_region\d+)$/).map((field) => interval.delta(field, 'term')));
      return findingIf(
        terms >= REPEATED_ELECTIONS,
        `The Raft term has increased by ${integer(terms)}.`,
        'Diagnose every member for stalls and a slow disk, and check the network between them.',
      );
    },
  },
  {
    kind: 'waits-timed-out',
    severity: 'warning',
    find: (interval) =>
      increaseOf(
        interval,
        'wait_timeouts',
        'Calls of WAIT or WAITAOF that timed out',
        'Their writes had fewer copies than requested. Compare the requested number with the connected replicas, and check their lag.',
      ),
  },
  {
    kind: 'replica-written',
    severity: 'warning',
    find: (interval) =>
      increaseOf(
        interval,
        'local_writes',
        'Writes by clients of this replica',
        'The master lacks these writes, and a full sync deletes them. Unless they are temporary data, send them to the master.',
      ),
  },
];
