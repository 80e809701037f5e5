/** Commands for keys of any type. */

import type { CommandSpec, DataHandler } from '../../engine/api/command-spec.ts';
import {
  commandFamily,
  container,
  integer,
  keyArgument,
  keysFrom,
  MULTI_SHARD_SUM,
  NONDETERMINISTIC,
  oneKey,
  option,
  optionalToken,
  SCAN_ARGUMENTS,
  several,
  text,
} from '../../engine/api/spec-parts.ts';
import { parseInteger } from '../../resp/numbers.ts';
import { helpCommand } from '../server/help-command.ts';
import { del, exists, touch, type } from './keys.ts';
import { keysInView, randomkeyInView, scanInView } from './keys-in-view.ts';
import { copy, copyDatabase, copyReplaces, move, rename } from './keys-move.ts';
import { keys, randomkey, scan, scanShard } from './keys-scan.ts';
import { OBJECT_HELP, objectEncoding, objectFreq, objectIdletime, objectRefcount, objectVersion } from './object.ts';

const command = commandFamily('generic', 'keyspace');

const KEYSPACE = ['keyspace'];
const manyKeys = several(keyArgument());

function objectSubcommand(name: string, since: string, summary: string, run: DataHandler): CommandSpec {
  return command(name, since, 3, ['readonly'], [oneKey(2, 'RO')], {
    summary,
    complexity: 'O(1)',
    arguments: [keyArgument()],
    tips: NONDETERMINISTIC,
    run,
  });
}

export const KEYS_COMMANDS: CommandSpec[] = [
  command('del', '1.0.0', -2, ['write'], [keysFrom(1, 'RM', 'delete')], {
    summary: 'Removes keys.',
    complexity: 'O(N) for N keys, plus O(M) for each collection of M elements',
    arguments: [manyKeys],
    tips: MULTI_SHARD_SUM,
    isQuick: true,
    freesOnly: true,
    argumentsPerKey: 1,
    replyToParts: (reply, removed) => reply.integer(removed),
    run: del,
  }),
  command('unlink', '4.0.0', -2, ['write', 'fast'], [keysFrom(1, 'RM', 'delete')], {
    summary: 'Removes keys; the memory of large values is freed later.',
    complexity: 'O(1) for each key, and later O(N) to free its N elements',
    arguments: [manyKeys],
    tips: MULTI_SHARD_SUM,
    freesOnly: true,
    argumentsPerKey: 1,
    replyToParts: (reply, removed) => reply.integer(removed),
    run: del,
  }),
  command('exists', '1.0.0', -2, ['readonly', 'fast'], [keysFrom(1, 'RO')], {
    summary: 'Counts the keys that exist; a repeated key is counted each time.',
    complexity: 'O(N) for N keys',
    history: [['3.0.3', 'Added support for several keys.']],
    arguments: [manyKeys],
    tips: MULTI_SHARD_SUM,
    run: exists,
  }),
  command('touch', '3.2.1', -2, ['readonly', 'fast'], [keysFrom(1, 'RO')], {
    needsWorker: true,
    summary: 'Updates the access time of keys and counts those that exist.',
    complexity: 'O(N) for N keys',
    arguments: [manyKeys],
    tips: MULTI_SHARD_SUM,
    run: touch,
  }),
  command('type', '1.0.0', 2, ['readonly', 'fast'], [oneKey(1, 'RO')], {
    summary: 'Returns the type of the value of a key.',
    complexity: 'O(1)',
    arguments: [keyArgument()],
    run: type,
  }),
  command('keys', '1.0.0', 2, ['readonly'], [], {
    summary: 'Returns all keys that match a pattern.',
    complexity: 'O(N) for N keys in the database, assuming short key names and patterns',
    acl: [...KEYSPACE, 'dangerous'],
    arguments: [{ name: 'pattern', type: 'pattern' }],
    tips: ['request_policy:all_shards', 'nondeterministic_output_order'],
    reach: 'all',
    runsOnClientThread: true,
    run: keys,
    runInView: keysInView,
  }),
  command('scan', '2.8.0', -2, ['readonly'], [], {
    summary: 'Incrementally iterates over the keys of a database.',
    complexity: 'O(1) for each call, O(N) for an iteration over N keys',
    history: [['6.0.0', 'Added support for `TYPE`.']],
    arguments: [...SCAN_ARGUMENTS, option('TYPE', text('type'), '6.0.0')],
    tips: ['nondeterministic_output', 'request_policy:special', 'response_policy:special'],
    reach: 'chosen',
    shardChoice: scanShard,
    runsOnClientThread: true,
    run: scan,
    runInView: scanInView,
  }),
  command('randomkey', '1.0.0', 1, ['readonly'], [], {
    summary: 'Returns a random key.',
    complexity: 'O(1)',
    tips: ['request_policy:all_shards', 'response_policy:special', 'nondeterministic_output'],
    reach: 'all',
    runsOnClientThread: true,
    run: randomkey,
    runInView: randomkeyInView,
  }),
  command('rename', '1.0.0', 3, ['write'], [oneKey(1, 'RW', 'access', 'delete'), oneKey(2, 'OW', 'update')], {
    summary: 'Renames a key, overwriting the destination if it exists.',
    complexity: 'O(1)',
    arguments: [keyArgument(), keyArgument('newkey', 1)],
    copiesValue: { replaces: () => true },
    run: (ctx, args, reply, prepared) => rename(ctx, args, false, reply, prepared),
  }),
  command('renamenx', '1.0.0', 3, ['write', 'fast'], [oneKey(1, 'RW', 'access', 'delete'), oneKey(2, 'OW', 'insert')], {
    summary: 'Renames a key only if the destination does not exist.',
    complexity: 'O(1)',
    history: [['3.2.0', 'Identical source and destination names are no longer an error.']],
    arguments: [keyArgument(), keyArgument('newkey', 1)],
    copiesValue: { replaces: () => false },
    run: (ctx, args, reply, prepared) => rename(ctx, args, true, reply, prepared),
  }),
  command('copy', '6.2.0', -3, ['write', 'denyoom'], [oneKey(1, 'RO', 'access'), oneKey(2, 'OW', 'update')], {
    summary: 'Copies the value of a key to another key, optionally in another database.',
    complexity: 'O(1) for strings, O(N) for collections of N elements',
    arguments: [
      keyArgument('source'),
      keyArgument('destination', 1),
      option('DB', integer('destination-db')),
      optionalToken('REPLACE'),
    ],
    otherDatabase: { key: 2, number: copyDatabase },
    copiesValue: { replaces: copyReplaces },
    run: copy,
  }),
  command('move', '1.0.0', -3, ['write', 'fast'], [oneKey(1, 'RW', 'access', 'update')], {
    summary: 'Moves a key to another database.',
    complexity: 'O(1)',
    arguments: [keyArgument(), integer('db'), { ...optionalToken('REPLACE'), since: '9.2.0' }],
    otherDatabase: { key: 1, number: (args) => parseInteger(args.buf, args.starts[2], args.ends[2]) },
    run: move,
  }),
  container('generic', 'object', '2.2.3', 'A container for object introspection commands.', [
    objectSubcommand('encoding', '2.2.3', 'Returns the internal encoding of a value.', objectEncoding),
    {
      ...objectSubcommand('freq', '4.0.0', 'Returns the logarithmic LFU counter of a key.', objectFreq),
      needsWorker: true,
    },
    {
      ...objectSubcommand('idletime', '2.2.3', 'Returns the seconds since a key was last used.', objectIdletime),
      needsWorker: true,
    },
    objectSubcommand('refcount', '2.2.3', 'Returns the number of references to a value.', objectRefcount),
    {
      ...objectSubcommand(
        'version',
        'skein 0.1.0',
        'Returns a version token that changes whenever the key changes.',
        objectVersion,
      ),
      needsWorker: true,
    },
    helpCommand('OBJECT', '6.2.0', 'generic', KEYSPACE, OBJECT_HELP),
  ]),
];
