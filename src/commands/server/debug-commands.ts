/** DEBUG. Its subcommands are commands of their own because some need latches; COMMAND does not show them. */

import type { CommandSpec, DataHandler, FlagName, SessionHandler } from '../../engine/api/spec.ts';
import { keysFrom, oneKey } from '../../engine/api/spec-parts.ts';
import { debugClusterLink, debugDropPackets } from '../../features/cluster/commands/cluster-changes.ts';
import {
  debug,
  debugChangeReplId,
  debugCheck,
  debugDenyScripts,
  debugError,
  debugHelp,
  debugLog,
  debugMoveShard,
  debugNothing,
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
    summary: 'Container of commands for tests and debugging.',
    complexity: 'That of the subcommand.',
    docFlags: ['syscmd'],
  };
}

function own(name: string, session: SessionHandler): CommandSpec {
  return { ...base(name), session };
}

/** A subcommand on data. It is refused while data is loaded, because it would let time pass in the shard. */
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
      own('sleep', debugSleep),
      own('set-active-expire', debugSetActiveExpire),
      own('reload', (session) => debugReload(session, false)),
      own('loadaof', (session) => debugReload(session, true)),
      own('shuffle-clients', (session) => session.server.control.ask(session, { kind: 'shuffle-clients' })),
      own('move-shard', debugMoveShard),
      own('clusterlink', debugClusterLink),
      own('drop-cluster-packet-filter', debugDropPackets),
      own('protocol', debugProtocol),
      own('replicate', debugReplicate),
      own('change-repl-id', debugChangeReplId),
      own('log', debugLog),
      own('error', debugError),
      own('stringmatch-len', debugStringmatch),
      own('set-disable-deny-scripts', debugDenyScripts),
      own('set-skip-checksum-validation', debugSkipChecksums),
      own('quicklist-packed-threshold', debugNothing),
      own('replybuffer', debugNothing),
      own('pause-cron', debugNothing),
      own('segfault', (session) => session.server.control.crash('segfault')),
      own('panic', (session) => session.server.control.crash('panic')),
      own('help', debugHelp),
    ],
  },
];
