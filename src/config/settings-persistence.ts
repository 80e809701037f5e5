/** Settings for persistence: snapshots and append-only files. */
import { choice, custom, INT_MAX, INT_MIN, integer, LONG_MAX, size, text, yesNo } from './setting.ts';
import { DirectoryCodec } from './settings-codec.ts';
import { SavePointsCodec } from './settings-codec-lists.ts';

function checkFileName(name: string, kind: string, mayBeEmpty: boolean): (value: string) => string | null {
  return (value) => {
    if (value === '' && !mayBeEmpty) return `${name} can't be empty`;
    return /[/\\]/.test(value) ? `${name} can't be a path, just a ${kind}` : null;
  };
}

export const PERSISTENCE_SETTINGS = [
  custom('dir', new DirectoryCodec(), '.', 'Directory for data files.', {
    defaultWithoutFile: './data',
    isProtected: true,
    notWhileLoading: true,
    implemented: true,
  }),
  custom(
    'save',
    new SavePointsCodec(),
    '3600 1 300 100 60 10000',
    'When to take a snapshot: after this many seconds, if there were at least this many changes. "" = never.',
    { implemented: true },
  ),
  text('dbfilename', 'dump.rdb', 'Name of the snapshot file in dir.', {
    isProtected: true,
    mayBeEmpty: true,
    check: checkFileName('dbfilename', 'filename', true),
    implemented: true,
  }),
  yesNo('rdbcompression', 'yes', 'Compress strings in snapshots.', { implemented: true }),
  yesNo('rdbchecksum', 'yes', 'Write a checksum to snapshots, and check it when snapshots or Redis files are loaded.', {
    atStart: true,
    implemented: true,
  }),
  choice(
    'rdb-version-check',
    ['strict', 'relaxed'],
    'relaxed',
    'How to handle snapshots and DUMP payloads of a newer RDB version. relaxed loads them if all their opcodes and types are known; strict rejects them.',
    { implemented: true },
  ),
  yesNo('rdb-save-incremental-fsync', 'yes', 'Call fsync after every 4 MB of a snapshot.', { implemented: true }),
  integer(
    'rdb-key-save-delay',
    0,
    INT_MIN,
    INT_MAX,
    'Delay for each key while a snapshot is saved, in microseconds (for tests).',
    { isHidden: true, implemented: true },
  ),
  integer(
    'key-load-delay',
    0,
    INT_MIN,
    INT_MAX,
    'Delay for each key while data is loaded, in microseconds (for tests).',
    {
      isHidden: true,
      implemented: true,
    },
  ),
  integer(
    'loading-process-events-interval-bytes',
    2097152,
    1024,
    INT_MAX,
    'While a replica loads a snapshot file smaller than this, commands wait up to a second instead of getting LOADING.',
    { isHidden: true, implemented: true },
  ),
  choice(
    'sanitize-dump-payload',
    ['no', 'yes', 'clients'],
    'no',
    'Fully validate values in snapshots and RESTORE payloads. Skein always does.',
  ),
  yesNo('stop-writes-on-bgsave-error', 'yes', 'Reject writes after a failed snapshot.', { implemented: true }),
  yesNo('appendonly', 'no', 'Log all writes to an append-only file (AOF).', {
    defaultWithoutFile: 'yes',
    changesData: true,
    notWhileLoading: true,
    implemented: true,
  }),
  text('appendfilename', 'appendonly.aof', 'Prefix for the names of append-only files.', {
    atStart: true,
    mayBeEmpty: true,
    check: checkFileName('appendfilename', 'filename', false),
    implemented: true,
  }),
  text('appenddirname', 'appendonlydir', 'Directory for append-only files, inside dir.', {
    atStart: true,
    mayBeEmpty: true,
    check: checkFileName('appenddirname', 'dirname', false),
    implemented: true,
  }),
  choice(
    'appendfsync',
    ['everysec', 'always', 'no'],
    'everysec',
    'When to fsync the append-only file. everysec = once a second, always = before the reply to a write, no = when the kernel decides.',
    { implemented: true },
  ),
  yesNo('no-appendfsync-on-rewrite', 'no', 'Do not fsync the append-only file during a snapshot or a rewrite.'),
  integer(
    'auto-aof-rewrite-percentage',
    100,
    0,
    INT_MAX,
    'Growth since the last rewrite, in percent, after which the append-only file is rewritten. 0 = never.',
    { implemented: true },
  ),
  size('auto-aof-rewrite-min-size', '64mb', 0, LONG_MAX, 'Smallest append-only file that is rewritten automatically.', {
    implemented: true,
  }),
  yesNo('aof-rewrite-incremental-fsync', 'yes', 'Call fsync after every 4 MB of a rewritten append-only file.', {
    implemented: true,
  }),
  yesNo(
    'aof-load-truncated',
    'yes',
    'If an append-only file ends in the middle of a record, load it without that record. no = refuse to start.',
    { implemented: true },
  ),
  yesNo('aof-use-rdb-preamble', 'yes', 'Begin a rewritten append-only file with a snapshot. Skein always does.', {
    missingExtra: 'rewrite of the AOF as commands',
  }),
  yesNo('aof-timestamp-enabled', 'no', 'Write timestamps to the append-only file, for point-in-time recovery.', {
    missingFeature: 'timestamps in append-only files',
  }),
  yesNo(
    'aof-disable-auto-gc',
    'no',
    'Keep the append-only files that a rewrite has replaced, for example while a backup copies them.',
    { implemented: true },
  ),
  choice(
    'propagation-error-behavior',
    ['ignore', 'panic', 'panic-on-replicas'],
    'ignore',
    'What to do if a command from the master or from a Redis AOF fails. panic = terminate the server. ignore = log the error; see replica-ignore-apply-errors.',
    { implemented: true },
  ),
] as const;
