/** Settings for the log. */
import { choice, text, yesNo } from './setting.ts';

export const LOG_SETTINGS = [
  choice(
    'loglevel',
    ['debug', 'verbose', 'notice', 'warning', 'nothing'],
    'notice',
    'Log messages of this level and above.',
    { implemented: true },
  ),
  text('logfile', '', 'Log file. Empty = standard output.', { atStart: true, mayBeEmpty: true, implemented: true }),
  choice(
    'log-format',
    ['legacy', 'logfmt', 'json'],
    'legacy',
    'Format of log lines. legacy = as in Redis; logfmt and json contain the fields pid, role, timestamp, level and message.',
    { implemented: true },
  ),
  choice(
    'log-timestamp-format',
    ['legacy', 'iso8601', 'milliseconds'],
    'legacy',
    'Format of log timestamps. milliseconds = Unix time in milliseconds.',
    { implemented: true },
  ),
  yesNo('hide-user-data-from-log', 'no', 'Omit keys, command arguments, client names and user names from the log.', {
    implemented: true,
  }),
  yesNo('syslog-enabled', 'no', 'Also log to syslog. Requires Linux.', {
    atStart: true,
    implemented: true,
  }),
  text('syslog-ident', 'redis', 'Syslog identity.', { atStart: true, mayBeEmpty: true, implemented: true }),
  choice(
    'syslog-facility',
    ['user', 'local0', 'local1', 'local2', 'local3', 'local4', 'local5', 'local6', 'local7'],
    'local0',
    'Syslog facility.',
    { atStart: true, implemented: true },
  ),
] as const;
