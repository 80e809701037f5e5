/** The command table of vector sets. */

import { type CommandSpec, type DataHandler, replyingErrors } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, FlagName } from '../../engine/api/spec/spec.ts';
import {
  block,
  COUNT_OPTION,
  commandFamily,
  double,
  integer,
  keyArgument,
  NONDETERMINISTIC,
  oneKey,
  oneOf,
  option,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { vadd, vrem, vsetattr } from './change-elements.ts';
import { vcard, vdim, vemb, vgetattr, vinfo, vismember, vrandmember, vrange } from './read-elements.ts';
import { vlinks, vlinksNeedsSteps, vlinksSteps, vsim, vsimSteps } from './search-elements.ts';

declare module '../../engine/api/spec/spec.ts' {
  interface FeatureCommandGroups {
    'vector-set': true;
  }
}

const family = commandFamily('vector-set');
const ELEMENT = text('element');
const VECTOR_FORMS: CommandDocArgument[] = [
  { ...text('fp32'), token: 'FP32', display: 'blob' },
  { ...block('values', integer('num'), several(double('value'))), token: 'VALUES' },
];
const EF_OPTION = option('EF', integer('ef'));
const LOOK_UP = 'O(log N) for N elements';

type Details = Pick<CommandSpec, 'summary' | 'complexity'> & Partial<CommandSpec>;

function command(
  name: string,
  arity: number,
  flags: FlagName[],
  run: DataHandler,
  args: CommandDocArgument[],
  details: Details,
): CommandSpec {
  const isWrite = flags.includes('write');
  const key = isWrite ? oneKey(1, 'RW', 'access', 'update') : oneKey(1, 'RO', 'access');
  return family(name, '8.0.0', arity, [...flags, 'module'], [key], {
    run: replyingErrors(run),
    arguments: [keyArgument(), ...args],
    // Redis and Valkey cannot load a vector set from Skein's snapshot, so they do not receive its changes either.
    ...(isWrite ? { isWrapped: true } : {}),
    ...details,
  });
}

const VADD_ARGUMENTS = [
  option('REDUCE', integer('reduce')),
  oneOf('vector', ...VECTOR_FORMS),
  ELEMENT,
  optionalToken('CAS'),
  optional(oneOf('quantization', token('NOQUANT'), token('Q8'), token('BIN'))),
  EF_OPTION,
  option('SETATTR', text('attributes')),
  option('M', integer('links')),
];

const VSIM_ARGUMENTS = [
  oneOf('query', { ...ELEMENT, token: 'ELE' }, ...VECTOR_FORMS),
  optionalToken('WITHSCORES'),
  optionalToken('WITHATTRIBS'),
  COUNT_OPTION,
  option('EPSILON', double('epsilon')),
  EF_OPTION,
  option('FILTER', text('expression')),
  option('FILTER-EF', integer('filter-ef')),
  optionalToken('TRUTH'),
  optionalToken('NOTHREAD'),
];

export const VECTOR_SET_COMMANDS: CommandSpec[] = [
  command('vadd', -5, ['write', 'denyoom'], vadd, VADD_ARGUMENTS, {
    summary: 'Adds an element to a vector set, or replaces its vector.',
    complexity: 'O(D + log N) for N elements of D dimensions',
  }),
  command('vrem', 3, ['write'], vrem, [ELEMENT], {
    summary: 'Removes an element from a vector set.',
    complexity: LOOK_UP,
    freesOnly: true,
  }),
  command('vsetattr', 4, ['write', 'denyoom', 'fast'], vsetattr, [ELEMENT, text('attributes')], {
    summary: 'Sets the JSON attributes of an element. An empty string removes them.',
    complexity: LOOK_UP,
  }),
  command('vsim', -4, ['readonly'], vsim, VSIM_ARGUMENTS, {
    summary: 'Returns the elements that are most similar to a vector or to an element.',
    complexity: 'O(D * log N) for N elements of D dimensions; O(D * N) with TRUTH or a narrow filter',
    steps: vsimSteps,
    sharesSteps: true,
    runsOnClientThread: true,
  }),
  command('vlinks', -3, ['readonly'], vlinks, [ELEMENT, optionalToken('WITHSCORES')], {
    summary: 'Returns the neighbors of an element in each layer of the HNSW graph.',
    complexity: 'O(M) for M links; O(D * N) for one of N elements of D dimensions that is not in the graph',
    steps: vlinksSteps,
    needsSteps: vlinksNeedsSteps,
    sharesSteps: true,
    runsOnClientThread: true,
  }),
  command('vcard', 2, ['readonly', 'fast'], vcard, [], {
    summary: 'Returns the number of elements in a vector set.',
    complexity: 'O(1)',
  }),
  command('vdim', 2, ['readonly', 'fast'], vdim, [], {
    summary: 'Returns the dimensions of the vectors in a set.',
    complexity: 'O(1)',
  }),
  command('vinfo', 2, ['readonly', 'fast'], vinfo, [], {
    summary: 'Returns the sizes and options of a vector set.',
    complexity: 'O(1)',
  }),
  command('vemb', -3, ['readonly', 'fast'], vemb, [ELEMENT, optionalToken('RAW')], {
    summary: 'Returns the vector of an element, as precisely as its quantization allows.',
    complexity: 'O(D + log N) for N elements of D dimensions',
  }),
  command('vgetattr', 3, ['readonly', 'fast'], vgetattr, [ELEMENT], {
    summary: 'Returns the attributes of an element.',
    complexity: LOOK_UP,
  }),
  command('vismember', 3, ['readonly'], vismember, [ELEMENT], {
    summary: 'Determines whether an element belongs to a vector set.',
    complexity: LOOK_UP,
    since: '8.2.0',
  }),
  command('vrandmember', -2, ['readonly'], vrandmember, [optional(integer('count'))], {
    summary: 'Returns random elements of a vector set. With a negative count they may repeat.',
    complexity: 'O(M * log N) for M of N elements',
    tips: NONDETERMINISTIC,
  }),
  command('vrange', -4, ['readonly'], vrange, [text('start'), text('end'), optional(integer('count'))], {
    summary: 'Returns the elements of a vector set whose names are in a range, in lexicographical order.',
    complexity: 'O(M * log N) for M of N elements',
    since: '8.4.0',
  }),
];
