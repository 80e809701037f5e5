/**
 * Random commands for a master: the commands of the differential tests, plus commands whose effects a replica cannot
 * derive by itself.
 */
import * as fc from 'fast-check';
import { fromRows, key, oneOf, type Words, word } from '../differential/arbitrary-parts.ts';
import { ANY_COMMAND } from '../differential/command-arbitraries.ts';
import { SORTS } from '../differential/sort-arbitraries.ts';

export const DATABASES = ['0', '1', '2', '15'];

/** Lua code that runs the commands in `args`. Each command is preceded by its argument count. */
const RUN_ALL = `local at = 1
while at <= #args do
  redis.pcall(unpack(args, at + 1, at + args[at]))
  at = at + args[at] + 1
end`;
const library = (name: string, version: number): string =>
  `#!lua name=${name}\n-- ${version}\nredis.register_function('${name}', function(keys, args) ${RUN_ALL} end)`;

const libraryName = oneOf('f', 'g');
const database = oneOf(...DATABASES);
const shortLife = oneOf('1', '2', '5', '20');

const flushes = fromRows([
  ['FLUSHALL', oneOf('SYNC', 'ASYNC')],
  ['FUNCTION', word('FLUSH')],
  ['FUNCTION', word('DELETE'), libraryName],
]);
const forAllShards = fromRows([
  ['SWAPDB', database, database],
  ['FUNCTION', word('LOAD'), word('REPLACE'), fc.tuple(libraryName, fc.nat(99)).map((parts) => library(...parts))],
  ['PUBLISH', key, key],
]);
const byTimeOrChance = fromRows([
  ['PEXPIRE', key, shortLife],
  ['SET', key, word('1'), word('PX'), shortLife],
  ['SPOP', oneOf('set:a', 'set:b'), oneOf('1', '2')],
  ['SADD', oneOf('set:a', 'set:b'), key, key, key],
  ['XADD', key, word('*'), key, key],
]);

const plain: fc.Arbitrary<Words> = fc.oneof(
  // Prefer short commands: with many large values, computing digests would take most of the test's time.
  { weight: 150, arbitrary: ANY_COMMAND.filter((words) => words.length < 100) },
  { weight: 30, arbitrary: ANY_COMMAND },
  { weight: 12, arbitrary: byTimeOrChance },
  { weight: 4, arbitrary: fromRows(SORTS) },
  { weight: 4, arbitrary: forAllShards },
  { weight: 1, arbitrary: flushes },
);

const scriptArguments = fc
  .array(plain, { minLength: 1, maxLength: 5 })
  .map((commands) => commands.flatMap((words) => [String(words.length), ...words]));
/** These scripts use undeclared keys, so they are rolled back and rerun when another client holds the latch. */
const script = fromRows([
  ['EVAL', word(`local args = ARGV ${RUN_ALL}`), word('1'), key, scriptArguments],
  ['EVAL', word(`local args = ARGV ${RUN_ALL} error('after its writes')`), word('0'), scriptArguments],
  ['FCALL', libraryName, word('1'), key, scriptArguments],
]);

const command = fc.oneof({ weight: 15, arbitrary: plain }, { weight: 1, arbitrary: script });
const transaction = fc.array(command, { maxLength: 7 }).map((commands) => [['MULTI'], ...commands, ['EXEC']]);
const unit = fc.oneof(
  { weight: 12, arbitrary: command.map((words) => [words]) },
  { weight: 1, arbitrary: transaction },
);

/** Generates what one client sends at once: at least `length` commands. */
export function pipelines(length: number): fc.Arbitrary<Words[]> {
  return fc.array(unit, { minLength: length, maxLength: length }).map((units) => units.flat());
}
