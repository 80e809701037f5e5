/** Transaction commands. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { FlagName } from '../../engine/api/spec/spec.ts';
import { commandFamily, keyArgument, keysFrom, several } from '../../engine/api/spec-parts.ts';
import { discard, exec, multi, unwatch, watch } from './multi.ts';

const command = commandFamily('transactions', 'transaction');

const ANY_STATE: FlagName[] = ['noscript', 'loading', 'stale', 'fast', 'allow_busy'];

export const TRANSACTION_COMMANDS: CommandSpec[] = [
  command('multi', '1.2.0', 1, ANY_STATE, [], {
    summary: 'Starts a transaction: later commands are queued.',
    complexity: 'O(1)',
    duringMulti: 'runs',
    duringScript: true,
    opensTransaction: true,
    session: multi,
  }),
  command('exec', '1.2.0', 1, ['noscript', 'loading', 'stale', 'skip_slowlog'], [], {
    summary: 'Runs all queued commands atomically.',
    complexity: 'Depends on the queued commands.',
    runsTransaction: true,
    duringMulti: 'ends',
    duringScript: true,
    session: exec,
  }),
  command('discard', '2.0.0', 1, ANY_STATE, [], {
    summary: 'Discards a transaction without executing its queued commands.',
    complexity: 'O(N) for N queued commands',
    duringMulti: 'ends',
    duringScript: true,
    session: discard,
  }),
  command('watch', '2.2.0', -2, ANY_STATE, [keysFrom(1, 'RO')], {
    summary: 'Watches keys. If any of them changes, the next EXEC aborts the transaction.',
    complexity: 'O(1) for each key',
    arguments: [several(keyArgument())],
    duringMulti: 'refused',
    runsOnClientThread: true,
    run: watch,
  }),
  command('unwatch', '2.2.0', 1, ANY_STATE, [], {
    summary: 'Stops watching all keys.',
    complexity: 'O(1)',
    session: unwatch,
  }),
];
