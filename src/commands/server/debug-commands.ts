/** DEBUG. Each subcommand has its own spec, because some of them need latches. COMMAND does not list them. */

import type { CommandSpec, DataHandler, SessionHandler } from '../../engine/api/command-spec.ts';
import type { FlagName } from '../../engine/api/spec/spec.ts';
import { keysFrom, oneKey } from '../../engine/api/spec-parts.ts';
import {
  debug,
  debugChangeReplId,
  debugCheck,
  debugDenyScripts,
  debugError,
  debugHelp,
  debugIgnored,
  debugLog,
  debugMoveShard,
  debugObject,
  debugReload,
  debugReplicate,
  debugSetActiveExpire,
  debugSkipChecksums,
  debugSleep,
  debugStringmatch,
} from './debug.ts';
import { debugDigest, debugDigestValue } from './debug-digest.ts';
import { debugPopulate } from './debug-populate.ts';
import { debugProtocol } from './debug-protocol.ts';

const FLAGS: FlagName[] = ['admin', 'noscript', 'loading', 'stale', 'protected'];

function base(name: string): CommandSpec {
  return {
    name,
    arity: -2,
    flags: FLAGS,
    keys: [],
    acl: [],
    since: '1.0.0',
    group: 'server',
    summary: 'A container for testing and debugging commands.',
    complexity: 'Depends on the subcommand.',
    docFlags: ['syscmd'],
  };
}

/** Declares a subcommand of DEBUG that uses no data. */
export function debugSubcommand(name: string, session: SessionHandler): CommandSpec {
  return { ...base(name), session };
}

/**
 * Declares a DEBUG subcommand that accesses data. It is rejected during loading, because it would advance the shard's
 * clock.
 */
function onData(name: string): CommandSpec {
  return { ...base(name), flags: FLAGS.filter((flag) => flag !== 'loading') };
}

function onAllShards(name: string, run: DataHandler): CommandSpec {
  return { ...onData(name), reach: 'all', run };
}

export const DEBUG_COMMANDS: CommandSpec[] = [
  {
    ...base('debug'),
    session: debug,
    hiddenSubcommands: true,
    subcommands: [
      { ...onData('object'), arity: 3, keys: [oneKey(2, 'RO')], run: debugObject },
      { ...onData('digest-value'), keys: [keysFrom(2, 'RO')], run: debugDigestValue },
      onAllShards('digest', debugDigest),
      onAllShards('check', debugCheck),
      { ...onAllShards('populate', debugPopulate), flags: [...onData('populate').flags, 'write'] },
      debugSubcommand('sleep', debugSleep),
      debugSubcommand('set-active-expire', debugSetActiveExpire),
      debugSubcommand('reload', (session) => debugReload(session, false)),
      debugSubcommand('loadaof', (session) => debugReload(session, true)),
      debugSubcommand('shuffle-clients', (session) => session.server.control.ask(session, { kind: 'shuffle-clients' })),
      debugSubcommand('move-shard', debugMoveShard),
      debugSubcommand('protocol', debugProtocol),
      debugSubcommand('replicate', debugReplicate),
      debugSubcommand('change-repl-id', debugChangeReplId),
      debugSubcommand('log', debugLog),
      debugSubcommand('error', debugError),
      debugSubcommand('stringmatch-len', debugStringmatch),
      debugSubcommand('set-disable-deny-scripts', debugDenyScripts),
      debugSubcommand('set-skip-checksum-validation', debugSkipChecksums),
      debugSubcommand('quicklist-packed-threshold', debugIgnored),
      debugSubcommand('replybuffer', debugIgnored),
      debugSubcommand('pause-cron', debugIgnored),
      debugSubcommand('segfault', (session) => session.server.control.crash('segfault')),
      debugSubcommand('panic', (session) => session.server.control.crash('panic')),
      debugSubcommand('help', debugHelp),
    ],
  },
];
