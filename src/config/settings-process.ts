/** Settings for the process: supervision, security, monitoring, scripts, databases. */
import { choice, custom, INT_MAX, integer, LONG_MAX, text, yesNo } from './setting.ts';
import { FlagsCodec } from './settings-codec.ts';
import { EventClassesCodec, OomScoresCodec, PercentilesCodec } from './settings-codec-lists.ts';
import { RenamesCodec, UsersCodec } from './settings-codec-security.ts';

const PERMISSIONS = ['no', 'yes', 'local'];

/** The flags of shutdown-on-sigterm and shutdown-on-sigint. Bit i of the setting's value corresponds to element i. */
export const SHUTDOWN_WORDS = ['save', 'nosave', 'now', 'force', 'safe', 'failover'] as const;

function shutdownFlags(): FlagsCodec {
  return new FlagsCodec('default', SHUTDOWN_WORDS, (has) =>
    has('save') && has('nosave') ? "shutdown options SAVE and NOSAVE can't be used simultaneously" : null,
  );
}

const TITLE_FIELDS = ['title', 'listen-addr', 'server-mode', 'port', 'tls-port', 'unixsocket', 'config-file'];

function checkTitle(value: string): string | null {
  const names = [...value.matchAll(/\{([^{}]*)\}/g)].map((match) => match[1]);
  const rest = value.replace(/\{[^{}]*\}/g, '');
  const known = names.every((name) => TITLE_FIELDS.includes(name));
  return known && !/[{}]/.test(rest) ? null : 'template format is invalid or contains unknown variables';
}

export const PROCESS_SETTINGS = [
  integer('databases', 16, 1, INT_MAX, 'Number of databases.', { atStart: true, implemented: true }),
  yesNo(
    'daemonize',
    'no',
    'Run in the background, unless `supervised` applies. The log is then discarded unless logfile is set.',
    {
      implemented: true,
      atStart: true,
    },
  ),
  choice('supervised', ['upstart', 'systemd', 'auto', 'no'], 'no', 'Notify the init system when the server is ready.', {
    atStart: true,
    implemented: true,
  }),
  text(
    'pidfile',
    '',
    'File for the process id, removed at shutdown. Not set = none, or /var/run/redis.pid with daemonize.',
    { atStart: true, implemented: true },
  ),
  text(
    'availability-zone',
    '',
    'Availability zone of this server. INFO, HELLO, and CLUSTER SLOTS and SHARDS report it, so that clients can read from a nearby replica.',
    // `opensSockets` is set because the acceptor publishes the zone together with the node addresses.
    {
      opensSockets: true,
      implemented: true,
      check: (value) => (/[\r\n]/.test(value) ? 'argument must be one line' : null),
    },
  ),
  yesNo('crash-log-enabled', 'yes', 'Log a report when the server crashes.', { implemented: true }),
  yesNo('crash-memcheck-enabled', 'yes', 'Test the memory when the server crashes.'),
  yesNo('use-exit-on-panic', 'no', 'Exit instead of abort on a panic (for tests).', { isHidden: true }),
  yesNo('always-show-logo', 'no', 'Also print the logo to log files.', { atStart: true }),
  yesNo('set-proc-title', 'yes', 'Show the state of the server in the process title.', { atStart: true }),
  text('proc-title-template', '{title} {listen-addr} {server-mode}', 'Template for the process title.', {
    mayBeEmpty: true,
    check: checkTitle,
    missingExtra: 'templates for the process title',
  }),
  yesNo('disable-thp', 'yes', 'Turn transparent huge pages off for the process.', { atStart: true }),
  choice(
    'oom-score-adj',
    ['no', 'yes', 'relative', 'absolute'],
    'no',
    "Set the score for Linux's out-of-memory killer. yes or relative = add oom-score-adj-values to the inherited score.",
    // `opensSockets` is set because the acceptor writes the score.
    { synonyms: { relative: 'yes' }, implemented: true, opensSockets: true },
  ),
  custom(
    'oom-score-adj-values',
    new OomScoresCodec(),
    '0 200 800',
    'Scores for a master, a replica and a child process. Skein has no child processes.',
    { implemented: true, opensSockets: true },
  ),
  text('server-cpulist', '', 'CPUs for the server.', { alias: 'server_cpulist', atStart: true }),
  text('bio-cpulist', '', 'CPUs for background threads.', { alias: 'bio_cpulist', atStart: true }),
  text('aof-rewrite-cpulist', '', 'CPUs for rewrites of the append-only file.', {
    alias: 'aof_rewrite_cpulist',
    atStart: true,
  }),
  text('bgsave-cpulist', '', 'CPUs for background snapshots.', { alias: 'bgsave_cpulist', atStart: true }),
  text('ignore-warnings', '', 'Warnings that should not abort startup.', { mayBeEmpty: true }),
  text('locale-collate', '', 'Locale for SORT ALPHA. Skein compares bytes, so it accepts only C, C.UTF-8 and POSIX.', {
    mayBeEmpty: true,
    check: (locale) => (/^(|C|POSIX|C\.UTF-?8)$/i.test(locale) ? null : 'this version has no collation by locale'),
  }),
  integer('hz', 10, 0, INT_MAX, 'How many times per second background tasks such as expiry run (1..500).', {
    clamp: [1, 500],
    implemented: true,
  }),
  yesNo('dynamic-hz', 'yes', 'Raise hz when there are many clients.'),
  integer('watchdog-period', 0, 0, INT_MAX, 'Milliseconds after which a slow command is logged (for debugging).', {
    missingExtra: 'watchdog (see SLOWLOG and LATENCY)',
    isHidden: true,
  }),
  custom('shutdown-on-sigterm', shutdownFlags(), 'default', 'SHUTDOWN options for SIGTERM.', { implemented: true }),
  custom('shutdown-on-sigint', shutdownFlags(), 'default', 'SHUTDOWN options for SIGINT.', { implemented: true }),
  text('requirepass', '', 'Password of the default user.', { isSecret: true, implemented: true }),
  custom(
    'rename-command',
    new RenamesCodec(),
    '',
    'Renames a command for clients and scripts. "" disables it. The AOF always uses the original names.',
    { atStart: true, fileOnly: true, keepsLines: true, implemented: true },
  ),
  custom(
    'user',
    new UsersCodec(),
    '',
    'An ACL user and its rules. For a password of the default user, requirepass is enough.',
    {
      atStart: true,
      fileOnly: true,
      isSecret: true,
      implemented: true,
    },
  ),
  text('aclfile', '', 'File that defines the ACL users, instead of `user` directives.', {
    atStart: true,
    mayBeEmpty: true,
    implemented: true,
  }),
  choice('acl-pubsub-default', ['allchannels', 'resetchannels'], 'resetchannels', 'Channels that new users may use.', {
    implemented: true,
  }),
  integer('acllog-max-len', 128, 0, LONG_MAX, 'Maximum number of entries in ACL LOG: at most 16383.', {
    implemented: true,
  }),
  choice(
    'enable-protected-configs',
    PERMISSIONS,
    'no',
    'Whether CONFIG SET may change dir and dbfilename. local = only for clients on this machine.',
    { atStart: true, implemented: true },
  ),
  choice(
    'enable-debug-command',
    PERMISSIONS,
    'no',
    'Whether DEBUG is allowed. local = only for clients on this machine.',
    { atStart: true, implemented: true },
  ),
  choice(
    'enable-module-command',
    PERMISSIONS,
    'no',
    'Whether MODULE LOAD and UNLOAD are allowed. Skein cannot load native modules.',
    { atStart: true, implemented: true },
  ),
  integer(
    'slowlog-log-slower-than',
    10000,
    -1,
    LONG_MAX,
    'Execution time in microseconds at which a command is recorded in SLOWLOG. -1 = never.',
    { alias: 'commandlog-execution-slower-than', implemented: true },
  ),
  integer('slowlog-max-len', 128, 0, LONG_MAX, 'Maximum number of entries in SLOWLOG.', {
    alias: 'commandlog-slow-execution-max-len',
    implemented: true,
  }),
  integer('slowlog-entry-max-argc', 32, 2, INT_MAX, 'Maximum arguments in a SLOWLOG or COMMANDLOG entry.', {
    implemented: true,
  }),
  integer(
    'slowlog-entry-max-string-len',
    128,
    1,
    LONG_MAX,
    'Maximum number of bytes per argument in a SLOWLOG or COMMANDLOG entry. A whole entry is limited to 6 KiB.',
    {
      implemented: true,
    },
  ),
  ...(['request', 'reply'] as const).flatMap((what) => [
    integer(
      `commandlog-${what}-larger-than`,
      1 << 20,
      -1,
      LONG_MAX,
      `Size in bytes at which a ${what} is recorded in COMMANDLOG. -1 = never.`,
      { implemented: true },
    ),
    integer(
      `commandlog-large-${what}-max-len`,
      128,
      0,
      LONG_MAX,
      `Maximum number of large ${what === 'reply' ? 'replies' : 'requests'} in COMMANDLOG.`,
      { implemented: true },
    ),
  ]),
  integer(
    'latency-monitor-threshold',
    0,
    0,
    LONG_MAX,
    'Milliseconds after which LATENCY records an event. 0 = never.',
    { implemented: true },
  ),
  yesNo('latency-tracking', 'yes', 'Keep a latency histogram for each command.', { implemented: true }),
  custom(
    'latency-tracking-info-percentiles',
    new PercentilesCodec(),
    '50 99 99.9',
    'Percentiles in INFO latencystats.',
    { implemented: true },
  ),
  custom(
    'notify-keyspace-events',
    new EventClassesCodec(),
    '',
    'Classes of keyspace events to publish, as in Redis. Empty = none.',
    { implemented: true },
  ),
  integer(
    'busy-reply-threshold',
    5000,
    0,
    LONG_MAX,
    'Milliseconds for which a script may run before other clients get BUSY errors. 0 = never.',
    { alias: 'lua-time-limit', implemented: true },
  ),
  yesNo('lua-enable-deprecated-api', 'no', 'Let scripts use functions that Redis has deprecated.', {
    alias: 'lua-enable-insecure-api',
    missingFeature: 'getfenv, setfenv or newproxy in scripts',
    atStart: true,
    isHidden: true,
  }),
  yesNo('close-on-replica-write', 'yes', 'Close links to a master that receives writes from clients (for tests).', {
    isHidden: true,
  }),
  yesNo('enable-debug-assert', 'no', 'Slow assertions (for tests).', { atStart: true, isHidden: true }),
] as const;
