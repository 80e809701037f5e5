/** Commands for scripts and functions. src/engine/dispatch/atomic/scripts.ts runs EVAL and FCALL. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { FlagName, KeyFlag } from '../../engine/api/spec/spec.ts';
import {
  commandFamily,
  container,
  integer,
  keyArgument,
  oneOf,
  option,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { RUNS } from '../../engine/scripting/script-store.ts';
import { helpCommand } from '../server/help-command.ts';
import {
  functionDelete,
  functionDump,
  functionFlush,
  functionHelp,
  functionKill,
  functionList,
  functionLoad,
  functionRestore,
  functionStats,
} from './function-library.ts';
import {
  killRunning,
  SCRIPT_HELP,
  scriptDebug,
  scriptExists,
  scriptFlush,
  scriptLoad,
  scriptShow,
} from './script-cache.ts';

const command = commandFamily('scripting', 'scripting');

const RUN: FlagName[] = ['noscript', 'stale', 'skip_monitor', 'may_replicate', 'no_mandatory_keys'];
const RUN_RO: FlagName[] = ['readonly', 'noscript', 'stale', 'skip_monitor', 'no_mandatory_keys'];
const ALL_NODES = ['request_policy:all_nodes', 'response_policy:all_succeeded'];
const ALL_SHARDS = ['request_policy:all_shards', 'response_policy:all_succeeded'];
const ONE_SHARD = ['request_policy:all_shards', 'response_policy:one_succeeded'];

/**
 * Placeholder handler for the EVAL and FCALL commands. It is never called, because the dispatcher executes them itself.
 */
function unreachableHandler(): void {
  throw new Error('script commands must be executed by the dispatcher, not by their handler');
}

function scriptRunner(
  name: string,
  since: string,
  what: string,
  first: NonNullable<CommandSpec['runsScript']>,
  notes: string | null,
): CommandSpec {
  const readsOnly = name.endsWith('_ro');
  const keyFlags: KeyFlag[] = readsOnly ? ['RO', 'access'] : ['RW', 'access', 'update'];
  const find = { kind: 'keynum', keynumIndex: 0, firstKey: 1, step: 1 } as const;
  return command(
    name,
    since,
    -3,
    readsOnly ? RUN_RO : RUN,
    [notes === null ? { flags: keyFlags, begin: 2, find } : { flags: keyFlags, begin: 2, find, notes }],
    {
      summary: `Runs ${what}${readsOnly ? ' in read-only mode' : ''}.`,
      complexity: 'Depends on the script.',
      arguments: [text(first), integer('numkeys'), optional(several(keyArgument())), optional(several(text('arg')))],
      runsOnClientThread: true,
      runsScript: first,
      session: unreachableHandler,
    },
  );
}

const WORST = 'We cannot tell how the keys will be used so we assume the worst, RW and UPDATE';
const WORST_RO = 'We cannot tell how the keys will be used so we assume the worst, RO and ACCESS';

function subcommand(
  name: string,
  arity: number,
  flags: FlagName[],
  since: string,
  summary: string,
  complexity: string,
  details: Partial<CommandSpec>,
): CommandSpec {
  return command(name, since, arity, flags, [], { summary, complexity, ...details });
}

const ASYNC_OR_SYNC = optional(oneOf('async', token('ASYNC'), token('SYNC')));
const FLUSH_MODES: [string, string][] = [['6.2.0', 'Added `ASYNC` and `SYNC`.']];

const SCRIPT_PARTS: CommandSpec[] = [
  subcommand('flush', -2, ['noscript'], '2.6.0', 'Clears the script cache.', 'O(N) for N scripts', {
    session: scriptFlush,
    tips: ALL_NODES,
    history: FLUSH_MODES,
    arguments: [{ ...ASYNC_OR_SYNC, since: '6.2.0' }],
  }),
  helpCommand('SCRIPT', '5.0.0', 'scripting', ['scripting'], SCRIPT_HELP),
  subcommand('exists', -3, ['noscript'], '2.6.0', 'Checks which scripts are cached.', 'O(N) for N scripts', {
    session: scriptExists,
    tips: ['request_policy:all_shards', 'response_policy:agg_logical_and'],
    arguments: [several(text('sha1'))],
  }),
  subcommand('show', 3, ['noscript', 'stale'], '8.0.0', 'Returns the source of a cached script.', 'O(N) for N bytes', {
    session: scriptShow,
    arguments: [text('sha1')],
  }),
  subcommand('debug', 3, ['noscript'], '3.2.0', 'Sets the debug mode of scripts.', 'O(1)', {
    session: scriptDebug,
    arguments: [{ name: 'mode', type: 'oneof', arguments: [token('YES'), token('SYNC'), token('NO')] }],
  }),
  subcommand('load', 3, ['noscript', 'stale'], '2.6.0', 'Caches a script without running it.', 'O(N) for N bytes', {
    session: scriptLoad,
    tips: ALL_NODES,
    arguments: [text('script')],
  }),
  subcommand('kill', 2, ['noscript', 'allow_busy'], '2.6.0', 'Terminates the running script.', 'O(1)', {
    session: (session, _args, reply) => killRunning(session, RUNS.script, reply),
    duringScript: true,
    tips: ONE_SHARD,
  }),
];

const FUNCTION_PARTS: CommandSpec[] = [
  command('restore', '7.0.0', -3, ['write', 'denyoom', 'noscript'], [], {
    summary: 'Restores libraries from a FUNCTION DUMP payload.',
    complexity: 'O(N) for N functions',
    arguments: [text('serialized-value'), optional(oneOf('policy', token('FLUSH'), token('APPEND'), token('REPLACE')))],
    tips: ALL_SHARDS,
    reach: 'all',
    runsOnClientThread: true,
    run: functionRestore,
  }),
  subcommand('help', 2, ['loading', 'stale'], '7.0.0', 'Lists the subcommands.', 'O(1)', { session: functionHelp }),
  subcommand('list', -2, ['noscript'], '7.0.0', 'Lists libraries and their functions.', 'O(N) for N functions', {
    session: functionList,
    tips: ['nondeterministic_output_order'],
    arguments: [option('LIBRARYNAME', text('library-name-pattern')), optionalToken('WITHCODE')],
  }),
  subcommand('load', -3, ['write', 'denyoom', 'noscript'], '7.0.0', 'Loads a library.', 'O(1)', {
    runsOnClientThread: true,
    run: functionLoad,
    reach: 'all',
    tips: ALL_SHARDS,
    arguments: [optionalToken('REPLACE'), text('function-code')],
  }),
  subcommand('kill', 2, ['noscript', 'allow_busy'], '7.0.0', 'Terminates the running function.', 'O(1)', {
    session: functionKill,
    duringScript: true,
    tips: ONE_SHARD,
  }),
  subcommand('flush', -2, ['write', 'noscript'], '7.0.0', 'Deletes all libraries.', 'O(N) for N functions', {
    run: functionFlush,
    reach: 'all',
    tips: ALL_SHARDS,
    arguments: [ASYNC_OR_SYNC],
  }),
  subcommand('delete', 3, ['write', 'noscript'], '7.0.0', 'Deletes a library.', 'O(1)', {
    runsOnClientThread: true,
    run: functionDelete,
    reach: 'all',
    tips: ALL_SHARDS,
    arguments: [text('library-name')],
  }),
  subcommand('dump', 2, ['noscript'], '7.0.0', 'Serializes all libraries.', 'O(N) for N functions', {
    session: functionDump,
  }),
  command('stats', '7.0.0', 2, ['noscript', 'allow_busy'], [], {
    summary: 'Shows the running function and the number of libraries.',
    complexity: 'O(1)',
    tips: ['nondeterministic_output', 'request_policy:all_shards', 'response_policy:special'],
    duringScript: true,
    session: functionStats,
  }),
];

export const SCRIPT_COMMANDS: CommandSpec[] = [
  scriptRunner('eval', '2.6.0', 'a script', 'script', WORST),
  scriptRunner('eval_ro', '7.0.0', 'a script', 'script', WORST_RO),
  scriptRunner('evalsha', '2.6.0', 'a cached script', 'sha1', null),
  scriptRunner('evalsha_ro', '7.0.0', 'a cached script', 'sha1', null),
  scriptRunner('fcall', '7.0.0', 'a function', 'function', WORST),
  scriptRunner('fcall_ro', '7.0.0', 'a function', 'function', WORST_RO),
  container('scripting', 'script', '2.6.0', 'A container for Lua script commands.', SCRIPT_PARTS),
  container('scripting', 'function', '7.0.0', 'A container for function commands.', FUNCTION_PARTS),
];
