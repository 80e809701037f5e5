/** The search command table. As in Redis, `since` is a RediSearch version. */
import { helpCommand } from '../../commands/server/help-command.ts';
import { type CommandSpec, type DataHandler, replyingErrors } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, FlagName } from '../../engine/api/spec/spec.ts';
import {
  block,
  COUNT_OPTION,
  commandFamily,
  container,
  integer,
  NONDETERMINISTIC,
  oneOf,
  option,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { cursorDel, cursorRead } from './aggregate/cursor-commands.ts';
import { CURSOR_SHARD } from './aggregate/cursors.ts';
import { ftAggregate } from './aggregate/ft-aggregate.ts';
import { ftConfigGet, ftConfigSet } from './commands/ft-config.ts';
import { ftExplain, ftExplaincli } from './commands/ft-explain.ts';
import { ftInfo, ftTagvals } from './commands/ft-info.ts';
import { ftSearch } from './commands/ft-search.ts';
import { ftSpellcheck } from './commands/ft-spellcheck.ts';
import {
  createSteps,
  dropSteps,
  ftAliasadd,
  ftAliasdel,
  ftAliasupdate,
  ftAlter,
  ftCreate,
  ftDropindex,
  ftList,
  UNKNOWN_INDEX,
} from './definitions/define-indexes.ts';
import { ftDictadd, ftDictdel, ftDictdump, ftSyndump, ftSynupdate } from './definitions/define-term-lists.ts';
import { redisNamesOf } from './definitions/redis-records.ts';
import { ftHybrid } from './hybrid/ft-hybrid.ts';
import { type QueryCommand, queryHandlers } from './search-call.ts';
import {
  AGGREGATE_ARGUMENTS,
  CREATE_ARGUMENTS,
  EXPLAIN_ARGUMENTS,
  FIELDS,
  HYBRID_ARGUMENTS,
  INDEX,
  SEARCH_ARGUMENTS,
} from './search-syntax.ts';

declare module '../../engine/api/spec/spec.ts' {
  interface FeatureCommandGroups {
    search: true;
  }
}

const family = commandFamily('search', 'search');
const ALIAS = text('alias');
/** ACL categories that Redis 8 assigns to commands whose flags do not imply them. */
const DANGEROUS = ['search', 'dangerous'];
const ADMIN = ['search', 'admin'];
const BUILDS_INDEX = { complexity: 'O(1); existing keys are indexed incrementally' };

function definitionCommand(
  name: string,
  arity: number,
  flags: FlagName[],
  run: DataHandler,
  summary: string,
  args: CommandDocArgument[],
  details: Partial<CommandSpec> = {},
): CommandSpec {
  return family(name, '1.0.0', arity, ['write', ...flags, 'module'], [], {
    summary,
    arguments: args,
    run,
    reach: 'all',
    isWrapped: true,
    recordedAs: redisNamesOf(name),
    runsOnClientThread: true,
    complexity: 'O(1)',
    ...details,
  });
}

function query(
  name: string,
  arity: number,
  command: QueryCommand,
  summary: string,
  args: CommandDocArgument[],
  unknown = (index: string): string => `${index}: no such index`,
): CommandSpec {
  return family(name, '1.0.0', arity, ['readonly', 'module'], [], {
    summary,
    arguments: args,
    reach: 'all',
    runsOnClientThread: true,
    complexity: 'O(N) for N documents, in steps',
    ...queryHandlers(command, unknown),
  });
}

/**
 * Returns the spec of an FT.CURSOR subcommand. These are `noscript`, because a script that is rolled back and restarted
 * would lose the rows that it had already read.
 */
function cursorCommand(
  name: string,
  arity: number,
  run: DataHandler,
  summary: string,
  more: CommandDocArgument[],
): CommandSpec {
  return family(name, '1.1.0', arity, ['readonly', 'noscript', 'module'], [], {
    summary,
    arguments: [INDEX, integer('cursor-id'), ...more],
    complexity: 'O(N) for N rows',
    reach: 'chosen',
    shardChoice: () => CURSOR_SHARD,
    runsOnClientThread: true,
    run: replyingErrors(run),
  });
}

const DICTIONARY = text('dict');
const TERMS = several(text('term'));
const OF_DICTIONARY = { since: '1.4.0', complexity: 'O(N) for N terms in the dictionary' };
const OF_SYNONYMS = { since: '1.2.0', complexity: 'O(N) for N synonyms of the index' };

const SPELLING_COMMANDS: readonly CommandSpec[] = [
  definitionCommand(
    'ft.dictadd',
    -3,
    ['denyoom'],
    ftDictadd,
    'Adds terms to a dictionary.',
    [DICTIONARY, TERMS],
    OF_DICTIONARY,
  ),
  definitionCommand('ft.dictdel', -3, [], ftDictdel, 'Deletes terms from a dictionary.', [DICTIONARY, TERMS], {
    ...OF_DICTIONARY,
    freesOnly: true,
  }),
  family('ft.dictdump', '1.4.0', 2, ['readonly', 'module'], [], {
    ...OF_DICTIONARY,
    summary: 'Returns the terms of a dictionary.',
    arguments: [DICTIONARY],
    reach: 'all',
    run: replyingErrors(ftDictdump),
  }),
  definitionCommand(
    'ft.synupdate',
    -4,
    ['denyoom'],
    ftSynupdate,
    'Adds terms to a synonym group.',
    [INDEX, text('synonym-group-id'), optionalToken('SKIPINITIALSCAN'), TERMS],
    OF_SYNONYMS,
  ),
  {
    ...query('ft.syndump', 2, ftSyndump, 'Returns the synonym groups of each term.', [INDEX], () => UNKNOWN_INDEX),
    ...OF_SYNONYMS,
  },
  {
    ...query(
      'ft.spellcheck',
      -3,
      ftSpellcheck,
      'Suggests corrections for the misspelled words of a query.',
      [
        INDEX,
        text('query'),
        option('DISTANCE', integer('distance')),
        {
          ...option(
            'TERMS',
            several(block('terms', oneOf('inclusion', token('INCLUDE'), token('EXCLUDE')), DICTIONARY)),
          ),
          multipleToken: true,
        },
        option('DIALECT', integer('dialect')),
      ],
      () => 'Unknown Index name',
    ),
    since: '1.4.0',
    complexity: 'O(N) for N terms of the index, in steps',
  },
];

export const SEARCH_COMMANDS: readonly CommandSpec[] = [
  ...SPELLING_COMMANDS,
  definitionCommand(
    'ft.create',
    -5,
    ['denyoom'],
    ftCreate,
    'Creates an index of hashes or JSON documents.',
    CREATE_ARGUMENTS,
    {
      ...BUILDS_INDEX,
      steps: createSteps,
    },
  ),
  definitionCommand(
    'ft.alter',
    -6,
    ['denyoom'],
    ftAlter,
    'Adds fields to an index.',
    [INDEX, token('SCHEMA'), token('ADD'), FIELDS],
    BUILDS_INDEX,
  ),
  definitionCommand(
    'ft.dropindex',
    -2,
    [],
    ftDropindex,
    'Deletes an index, and with DD its keys.',
    [INDEX, optionalToken('DD')],
    {
      acl: DANGEROUS,
      steps: dropSteps,
      freesOnly: true,
      complexity: 'O(1); with DD O(N) for N documents, in steps',
    },
  ),
  definitionCommand('ft.aliasadd', 3, ['denyoom'], ftAliasadd, 'Gives an index another name.', [ALIAS, INDEX]),
  definitionCommand('ft.aliasupdate', 3, ['denyoom'], ftAliasupdate, 'Adds an alias, or moves it to an index.', [
    ALIAS,
    INDEX,
  ]),
  definitionCommand('ft.aliasdel', 2, [], ftAliasdel, 'Deletes an alias.', [ALIAS]),
  family('ft._list', '2.0.0', -1, ['readonly', 'module'], [], {
    summary: 'Returns the names of all indexes, or the commands that create the indexes or dictionaries.',
    complexity: 'O(N) for N indexes',
    acl: ADMIN,
    arguments: [optional(oneOf('code', token('WITHCODE'), token('DICTIONARIES')))],
    reach: 'all',
    run: replyingErrors(ftList),
  }),
  query('ft.search', -3, ftSearch, 'Returns the documents that match a query.', SEARCH_ARGUMENTS),
  ...[
    query('ft.explain', -3, ftExplain, 'Shows how a query is parsed.', EXPLAIN_ARGUMENTS),
    query('ft.explaincli', -3, ftExplaincli, 'Shows how a query is parsed, as an array of lines.', EXPLAIN_ARGUMENTS),
  ].map((spec) => ({ ...spec, complexity: 'O(N) for N parts of the query' })),
  query('ft.info', 2, ftInfo, 'Describes an index.', [INDEX], (index) => `Unknown index name: ${index} not found`),
  query(
    'ft.aggregate',
    -3,
    ftAggregate,
    'Filters, groups and sorts the documents that match a query.',
    AGGREGATE_ARGUMENTS,
  ),
  {
    ...query(
      'ft.hybrid',
      -7,
      ftHybrid,
      'Runs a text search and a vector search, and combines their results.',
      HYBRID_ARGUMENTS,
    ),
    since: '8.4.0',
    // The reply contains the command's execution time.
    tips: NONDETERMINISTIC,
  },
  container('search', 'ft.cursor', '1.1.0', 'A container for FT.AGGREGATE cursor commands.', [
    cursorCommand('read', -4, cursorRead, 'Returns the next rows of a cursor.', [COUNT_OPTION]),
    cursorCommand('del', 4, cursorDel, 'Deletes a cursor.', []),
    helpCommand(
      'FT.CURSOR',
      '1.1.0',
      'search',
      ['search'],
      [
        ...[
          'READ <index> <cursor> [COUNT <count>]',
          '    Return the next rows of a cursor.',
          'DEL <index> <cursor>',
          '    Delete a cursor.',
        ],
      ],
    ),
  ]),
  { ...query('ft.tagvals', 3, ftTagvals, 'Returns all tags of a field.', [INDEX, text('field')]), acl: DANGEROUS },
  container('search', 'ft.config', '1.0.0', 'A container for search configuration commands.', [
    family('get', '1.0.0', 3, ['module'], [], {
      summary: 'Returns search options, by their names from before Redis 8.',
      complexity: 'O(1)',
      arguments: [text('option')],
      acl: ADMIN,
      session: ftConfigGet,
    }),
    family('set', '1.0.0', 4, ['admin', 'noscript', 'module'], [], {
      summary: 'Sets a search option, by its name from before Redis 8.',
      complexity: 'O(1)',
      arguments: [text('option'), text('value')],
      session: ftConfigSet,
    }),
    helpCommand('FT.CONFIG', '1.0.0', 'search', ADMIN, [
      'GET <option>',
      '    Return the options whose names match the glob-style pattern <option>.',
      'SET <option> <value>',
      '    Set <option> to <value>.',
    ]),
  ]),
];
