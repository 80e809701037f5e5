/** The JSON command table. As in Redis, `since` is a RedisJSON version. */
import { helpCommand } from '../../commands/server/help-command.ts';
import { type CommandSpec, type DataHandler, replyingErrors } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, FlagName, KeySpec } from '../../engine/api/spec/spec.ts';
import {
  block,
  commandFamily,
  container,
  double,
  integer,
  keyArgument,
  oneKey,
  oneOf,
  option,
  optional,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import {
  jsonArrappend,
  jsonArrinsert,
  jsonArrpop,
  jsonArrtrim,
  jsonClear,
  jsonDel,
  jsonNumincrby,
  jsonNummultby,
  jsonNumpowby,
  jsonStrappend,
  jsonToggle,
} from './commands/change-values.ts';
import { jsonGet, jsonMget } from './commands/get-documents.ts';
import {
  jsonArrindex,
  jsonArrlen,
  jsonDebugMemory,
  jsonObjkeys,
  jsonObjlen,
  jsonResp,
  jsonStrlen,
  jsonType,
} from './commands/inspect-values.ts';
import { jsonMerge } from './commands/merge-patch.ts';
import { jsonSet, LongValue } from './commands/set-documents.ts';
import { jsonMset } from './commands/set-many.ts';

declare module '../../engine/api/spec/spec.ts' {
  interface FeatureCommandGroups {
    json: true;
  }
}

const family = commandFamily('json', 'json');
const KEY = keyArgument();
const PATH = text('path');
const VALUE = text('value');
const KEY_AND_PATH = [KEY, optional(PATH)];
const READ_KEY = oneKey(1, 'RO', 'access');
const WRITTEN_KEY = oneKey(1, 'RW', 'access', 'update');

/** Returns a factory for command specs that share these flags and this key spec. */
function commandsWith(flags: FlagName[], key: KeySpec) {
  return (
    name: string,
    arity: number,
    run: DataHandler,
    summary: string,
    args: CommandDocArgument[],
    details: Partial<CommandSpec> = {},
  ): CommandSpec =>
    family(name, '1.0.0', arity, [...flags, 'module'], [key], {
      summary,
      arguments: args,
      run: replyingErrors(run),
      complexity: 'O(N) for the N bytes of the values that the path visits',
      ...details,
    });
}

const read = commandsWith(['readonly'], READ_KEY);
const grow = commandsWith(['write', 'denyoom'], WRITTEN_KEY);
const change = commandsWith(['write'], WRITTEN_KEY);

const READS = [
  read(
    'json.get',
    -2,
    jsonGet,
    'Returns the values at one or more paths as JSON.',
    [
      KEY,
      ...['indent', 'newline', 'space'].map((name) => option(name.toUpperCase(), text(name))),
      optional(several(PATH)),
    ],
    { isQuick: true },
  ),
  read('json.mget', -3, jsonMget, 'Returns the values at a path in several documents.', [several(KEY), PATH], {
    keys: [{ ...READ_KEY, find: { kind: 'range', last: -2, step: 1, limit: 0 } }],
  }),
  read('json.type', -2, jsonType, 'Returns the types of the values at a path.', KEY_AND_PATH),
  read('json.strlen', -2, jsonStrlen, 'Returns the lengths in bytes of the strings at a path.', KEY_AND_PATH),
  read('json.arrlen', -2, jsonArrlen, 'Returns the lengths of the arrays at a path.', KEY_AND_PATH),
  read('json.objlen', -2, jsonObjlen, 'Returns the number of keys in each object at a path.', KEY_AND_PATH),
  read('json.objkeys', -2, jsonObjkeys, 'Returns the keys of the objects at a path.', KEY_AND_PATH),
  read('json.resp', -2, jsonResp, 'Returns the values at a path as nested replies.', KEY_AND_PATH),
  read('json.arrindex', -4, jsonArrindex, 'Returns the first index of a value in the arrays at a path.', [
    ...[KEY, PATH, VALUE],
    optional(block('range', integer('start'), optional(integer('stop')))),
  ]),
  container('json', 'json.debug', '1.0.0', 'A container for JSON debugging commands.', [
    read('memory', -3, jsonDebugMemory, 'Returns the memory usage of the values at a path.', KEY_AND_PATH, {
      keys: [oneKey(2, 'RO')],
      tips: ['nondeterministic_output'],
    }),
    helpCommand(
      'JSON.DEBUG',
      '1.0.0',
      'json',
      ['json', 'read'],
      ['MEMORY <key> [<path>]', '    Return the memory usage in bytes of the values at <path>.'],
    ),
  ]),
];

const CONDITION = optional(oneOf('condition', token('NX'), token('XX')));
const FLOATS = option('FPHA', oneOf('fpha', ...['FP16', 'BF16', 'FP32', 'FP64'].map((word) => token(word))));
const TRIPLES = several(block('triplet', KEY, PATH, VALUE));
const VALUES = several(VALUE);
const NUMBER = [KEY, PATH, double('value')];

const WRITES = [
  grow('json.set', -4, jsonSet, 'Sets a document, or the values at a path.', [KEY, PATH, VALUE, CONDITION, FLOATS], {
    isQuick: true,
    payloadArg: 3,
    payloadSource: (args) => new LongValue(args),
  }),
  grow('json.mset', -4, jsonMset, 'Sets values in several documents, all or none.', [TRIPLES], {
    since: '2.6.0',
    keys: [{ ...WRITTEN_KEY, find: { kind: 'range', last: -1, step: 3, limit: 0 } }],
    argumentsPerKey: 3,
  }),
  grow('json.merge', 4, jsonMerge, 'Merges a patch into the values at a path.', [KEY, PATH, VALUE], { since: '2.6.0' }),
  change('json.del', -2, jsonDel, 'Deletes a document, or the values at a path.', KEY_AND_PATH),
  change('json.forget', -2, jsonDel, 'Does the same as JSON.DEL.', KEY_AND_PATH),
  change(
    'json.clear',
    -2,
    jsonClear,
    'Empties the arrays and objects at a path, and sets numbers to 0.',
    KEY_AND_PATH,
    {
      since: '2.0.0',
    },
  ),
  change('json.toggle', 3, jsonToggle, 'Negates the booleans at a path.', [KEY, PATH], { since: '2.0.0' }),
  change('json.numincrby', 4, jsonNumincrby, 'Adds to the numbers at a path.', NUMBER),
  change('json.nummultby', 4, jsonNummultby, 'Multiplies the numbers at a path.', NUMBER),
  change('json.numpowby', 4, jsonNumpowby, 'Raises the numbers at a path to a power.', NUMBER),
  grow('json.strappend', -3, jsonStrappend, 'Appends to the strings at a path.', [...KEY_AND_PATH, VALUE]),
  grow('json.arrappend', -4, jsonArrappend, 'Appends values to the arrays at a path.', [KEY, PATH, VALUES]),
  grow('json.arrinsert', -5, jsonArrinsert, 'Inserts values into the arrays at a path.', [
    ...[KEY, PATH, integer('index'), VALUES],
  ]),
  change(
    'json.arrpop',
    -2,
    jsonArrpop,
    'Removes and returns an element of the arrays at a path.',
    [KEY, optional(block('place', PATH, optional(integer('index'))))],
    { handsOut: true, keys: [oneKey(1, 'RW', 'access', 'delete')] },
  ),
  change('json.arrtrim', 5, jsonArrtrim, 'Keeps only a range of the arrays at a path.', [
    ...[KEY, PATH, integer('start'), integer('stop')],
  ]),
];

export const JSON_COMMANDS: CommandSpec[] = [...READS, ...WRITES];
