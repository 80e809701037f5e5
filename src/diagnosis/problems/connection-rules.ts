/** Rules about connections that are refused, dropped, paused, stuck or wasteful. */
import { integer } from '../evidence-text.ts';
import { commandRate, findingIf, increaseOf, MIN_SECONDS, megabytes, NEAR_LIMIT, type Rule } from './rule.ts';

export const FREE_CONNECTIONS =
  'Find who holds the connections with CLIENT LIST on an open connection, and fix the leak or shrink the pools. ' +
  'Raise maxclients only if all are needed.';

/** Churn is at least this many closed connections per second, with fewer than this many commands for each. */
const CHURN = { perSecond: 50, commands: 10 };
const LARGE_BUFFER_BYTES = 16 * 2 ** 20;
/** The buffers of all clients are a problem from this share of maxmemory, because they displace data. */
const BUFFERS_SHARE = 0.25;
/** Failed handshakes are a problem from this many per second. Port scanners cause a few. */
const FAILED_HANDSHAKE_RATE = 1;
/** MONITOR is a problem from this many commands per second. */
const MONITORED_RATE = 100;
/** A transaction counts as left open from this age. */
const OPEN_MULTI_MS = 5000;
/** Less input behind a blocked command is normal, for example a keepalive PING or the next pop. */
const BLOCKED_INPUT_BYTES = 1024;
const RENEW_CERTIFICATE =
  'Renew the certificate, and load it with CONFIG SET tls-cert-file. tls-auto-reload-interval loads future renewals.';
const SLOW_READER =
  'Find the client in the log or by omem in CLIENT LIST. Make it read faster or request less, or consume a stream ' +
  'instead of a channel. A higher limit helps only with bursts, such as the full sync of a replica.';

export const CONNECTION_RULES: readonly Rule[] = [
  {
    kind: 'connections-refused',
    severity: 'critical',
    find(interval) {
      const clients = `${integer(interval.value('connected_clients'))} of ${integer(interval.value('maxclients'))}`;
      const what = `Connections refused by maxclients (${clients} are in use) or by protected mode`;
      return increaseOf(interval, 'rejected_connections', what, FREE_CONNECTIONS);
    },
  },
  {
    kind: 'clients-high',
    severity: 'warning',
    find(interval) {
      const [clients, max] = [interval.value('connected_clients'), interval.value('maxclients')];
      const evidence = `${integer(clients)} clients are connected, and maxclients is ${integer(max)}.`;
      return findingIf(clients > NEAR_LIMIT * max, evidence, FREE_CONNECTIONS);
    },
  },
  {
    kind: 'connection-churn',
    severity: 'warning',
    find(interval) {
      const closed = interval.rate('total_connections_received') - interval.rate('connected_clients');
      const commands = commandRate(interval);
      return findingIf(
        closed >= CHURN.perSecond && commands < CHURN.commands * closed,
        `Clients opened and closed ${integer(closed)} connections per second, for ${integer(commands)} commands.`,
        'Reuse connections: create one client or pool per process, not per request.',
      );
    },
  },
  {
    kind: 'clients-dropped',
    severity: 'warning',
    find: (interval) => [
      ...increaseOf(
        interval,
        'client_output_buffer_limit_disconnections',
        'Clients disconnected because their unread output exceeded client-output-buffer-limit',
        SLOW_READER,
      ),
      ...increaseOf(
        interval,
        'client_query_buffer_limit_disconnections',
        'Clients disconnected because their input exceeded client-query-buffer-limit',
        'The log names the client. Split its large requests or transactions.',
      ),
      ...increaseOf(interval, 'evicted_clients', 'Clients evicted by maxmemory-clients', SLOW_READER),
      ...increaseOf(
        interval,
        'protocol_errors',
        'Clients disconnected because of a protocol error',
        'Look for a value above proto-max-bulk-len, TLS on the plain port, or threads that share a connection.',
      ),
    ],
  },
  {
    kind: 'client-buffer-large',
    severity: 'warning',
    find(interval) {
      const field = 'client_recent_max_output_buffer';
      const evidence = `A client has ${megabytes(interval.value(field))} of unread output (${field} in INFO).`;
      const [total, max] = [interval.min('mem_clients_normal'), interval.value('maxmemory')];
      return [
        ...findingIf(interval.min(field) >= LARGE_BUFFER_BYTES, evidence, SLOW_READER),
        ...findingIf(
          max > 0 && total >= BUFFERS_SHARE * max,
          `Client buffers use ${megabytes(total)}, and can displace data within the maxmemory of ${megabytes(max)}.`,
          'Find the clients by tot-mem in CLIENT LIST, and make them read faster. maxmemory-clients bounds the total.',
        ),
      ];
    },
  },
  {
    kind: 'certificate-expired',
    severity: 'critical',
    find(interval) {
      const seconds = interval.value('tls_server_cert_expires_in_seconds');
      return findingIf(seconds < 0, `The TLS certificate expired ${integer(-seconds)} s ago.`, RENEW_CERTIFICATE);
    },
  },
  {
    kind: 'handshakes-failing',
    severity: 'warning',
    find: (interval, { seconds }) =>
      increaseOf(
        interval,
        'tls_failed_handshakes',
        'Failed TLS handshakes',
        "The log shows each client's address and the reason. Check its certificate and CA, and that it uses TLS.",
        FAILED_HANDSHAKE_RATE * Math.max(seconds, MIN_SECONDS),
      ),
  },
  {
    kind: 'clients-paused',
    severity: 'critical',
    find: (interval, { isPaused }) =>
      findingIf(
        isPaused,
        `CLIENT PAUSE holds commands for another ${integer(interval.value('paused_timeout_milliseconds'))} ms.`,
        'If no failover or migration is in progress, send CLIENT UNPAUSE.',
      ),
  },
  {
    kind: 'transaction-open',
    severity: 'warning',
    find(interval) {
      const ms = interval.value('oldest_multi_ms');
      return findingIf(
        ms >= OPEN_MULTI_MS,
        `A client has been in MULTI for ${integer(ms / 1000)} s. Its commands are queued, and do not run before EXEC.`,
        'Find it by the flag x in CLIENT LIST. Make the application send EXEC or DISCARD before it reuses a ' +
          'connection, also after an error. Closing the connection discards the queued commands.',
      );
    },
  },
  {
    kind: 'connection-blocked',
    severity: 'warning',
    find(interval) {
      const bytes = interval.value('blocked_max_input_buffer');
      return findingIf(
        bytes >= BLOCKED_INPUT_BYTES,
        `${integer(bytes)} bytes of requests wait behind a blocked command on the same connection.`,
        'Find the client by its large qbuf in CLIENT LIST. Give blocking reads, such as BLPOP, their ' +
          'own connection. If its cmd is wait or waitaof, check the replicas and the disk instead.',
      );
    },
  },
  {
    kind: 'monitor-active',
    severity: 'warning',
    find(interval) {
      const rate = interval.rate('total_commands_processed');
      return findingIf(
        interval.value('monitor_clients') > 0 && rate >= MONITORED_RATE,
        `MONITOR copies ${integer(rate)} commands per second, and turns pipeline batches off.`,
        'Close the clients that have the flag O in CLIENT LIST.',
      );
    },
  },
];
