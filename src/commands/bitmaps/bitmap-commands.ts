/** Bitmap commands. */

import type { CommandSpec } from '../../engine/api/command-spec.ts';
import {
  block,
  commandFamily,
  integer,
  keyArgument,
  keysFrom,
  oneKey,
  oneOf,
  option,
  optional,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import type { Args } from '../../resp/args.ts';
import { bitcount, bitpos } from './bit-count.ts';
import { bitfield, bitfieldPadding, bitfieldRo } from './bit-field.ts';
import { getbit, setbit, setbitPadding } from './bit-offset.ts';
import { bitop } from './bit-op.ts';

const command = commandFamily('bitmap', 'bitmap');

const KEY = keyArgument();
const ENCODING = text('encoding');
const OFFSET = integer('offset');
const START = integer('start');
const END = integer('end');
const RANGE_UNIT = optional(oneOf('unit', token('BYTE'), token('BIT')), '7.0.0');
const UNIT_HISTORY: [string, string][] = [['7.0.0', 'Added `BYTE` and `BIT`.']];

const GET_BLOCK = { ...block('get-block', ENCODING, OFFSET), token: 'GET' };
const WRITE_BLOCK = block(
  'write',
  option('OVERFLOW', oneOf('overflow-block', token('WRAP'), token('SAT'), token('FAIL'))),
  oneOf(
    'write-operation',
    { ...block('set-block', ENCODING, OFFSET, integer('value')), token: 'SET' },
    { ...block('incrby-block', ENCODING, OFFSET, integer('increment')), token: 'INCRBY' },
  ),
);

/** Returns true if this BITFIELD call contains an operation other than GET, and so writes its key. */
function bitfieldWrites(args: Args): boolean {
  let i = 2;
  while (i < args.count) {
    if (args.equalsIgnoreCase(i, 'get')) i += 3;
    else if (args.equalsIgnoreCase(i, 'overflow')) i += 2;
    else return true;
  }
  return false;
}

export const BITMAP_COMMANDS: CommandSpec[] = [
  command('setbit', '2.2.0', 4, ['write', 'denyoom'], [oneKey(1, 'RW', 'access', 'update')], {
    summary: 'Sets or clears the bit at an offset and returns its old value. Extends the string if needed.',
    complexity: 'O(1)',
    arguments: [KEY, OFFSET, integer('value')],
    isQuick: true,
    paddedBytes: setbitPadding,
    run: setbit,
  }),
  command('getbit', '2.2.0', 3, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Returns the bit at an offset. Bits beyond the end of the string are 0.',
    complexity: 'O(1)',
    arguments: [KEY, OFFSET],
    run: getbit,
  }),
  command('bitcount', '2.6.0', -2, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Counts the set bits of a string, or of a range of it.',
    complexity: 'O(N) for N bytes',
    history: UNIT_HISTORY,
    arguments: [KEY, optional(block('range', START, END, RANGE_UNIT))],
    run: bitcount,
  }),
  command('bitpos', '2.8.7', -3, ['readonly'], [oneKey(1, 'RO', 'access')], {
    summary: 'Finds the first set or clear bit of a string, or of a range of it.',
    complexity: 'O(N) for N bytes',
    history: UNIT_HISTORY,
    arguments: [
      KEY,
      integer('bit'),
      optional(block('range', START, optional(block('end-unit-block', END, RANGE_UNIT)))),
    ],
    run: bitpos,
  }),
  command('bitop', '2.6.0', -4, ['write', 'denyoom'], [oneKey(2, 'OW', 'update'), keysFrom(3, 'RO', 'access')], {
    summary: 'Performs a bitwise operation on strings and stores the result.',
    complexity: 'O(N) for N bytes in total',
    arguments: [
      oneOf(
        'operation',
        token('AND'),
        token('OR'),
        token('XOR'),
        token('NOT'),
        token('DIFF'),
        token('DIFF1'),
        token('ANDOR'),
        token('ONE'),
      ),
      keyArgument('destkey'),
      several(keyArgument('key', 1)),
    ],
    run: bitop,
  }),
  command(
    'bitfield',
    '3.2.0',
    -2,
    ['write', 'denyoom'],
    [{ ...oneKey(1, 'RW', 'access', 'update', 'variable_flags'), notes: 'Reads the key, writes it, or both' }],
    {
      summary: 'Reads and writes integers of any width inside a string.',
      complexity: 'O(1) for each operation',
      keyUse: (args) => (bitfieldWrites(args) ? ['RW', 'access', 'update'] : ['RO', 'access']),
      arguments: [KEY, optional(several(oneOf('operation', GET_BLOCK, WRITE_BLOCK)))],
      isQuick: true,
      paddedBytes: bitfieldPadding,
      run: bitfield,
    },
  ),
  command('bitfield_ro', '6.0.0', -2, ['readonly', 'fast'], [oneKey(1, 'RO', 'access')], {
    summary: 'Reads integers of any width inside a string.',
    complexity: 'O(1) for each operation',
    arguments: [KEY, { ...GET_BLOCK, optional: true, multiple: true, multipleToken: true }],
    run: bitfieldRo,
  }),
];
