/** Checks that the timeout of each blocking command is found and shortened. */
import { expect, test } from 'vitest';
import { afterWaiting } from '../../../../src/engine/api/spec/blocking-timeout.ts';
import { FLAG } from '../../../../src/engine/api/spec/spec.ts';
import { COMMANDS } from '../../../../src/features/list.ts';
import { Args } from '../../../../src/resp/args.ts';

function shortened(command: string, waitedMs: number): string {
  const args = Args.ofList(command.split(' '));
  const result = afterWaiting(COMMANDS.lookup(args)!, args, waitedMs);
  return Array.from({ length: result.count }, (_, i) => result.text(i)).join(' ');
}

/** SECONDS and MS stand for the timeout. */
const COMMAND_FORMS = [
  'blpop 9 9 SECONDS',
  'brpop 9 SECONDS',
  'bzpopmin 9 9 SECONDS',
  'bzpopmax 9 SECONDS',
  'brpoplpush 9 9 SECONDS',
  'blmove 9 9 LEFT LEFT SECONDS',
  'blmovem 9 9 LEFT LEFT SECONDS COUNT 9 OBO',
  'blmpop SECONDS 1 9 LEFT COUNT 9',
  'bzmpop SECONDS 1 9 MIN',
  'xread COUNT 9 BLOCK MS STREAMS BLOCK 9',
  'xreadgroup GROUP BLOCK 9 BLOCK MS STREAMS 9 >',
];

test('the forms cover all commands that wait for keys', () => {
  const blocking = COMMANDS.byId.filter(
    ({ flagBits, spec }) => (flagBits & FLAG.blocking) !== 0 && spec.keys.length > 0,
  );
  expect(blocking.map(({ fullName }) => fullName).sort()).toEqual(COMMAND_FORMS.map((one) => one.split(' ')[0]).sort());
});

test.each(COMMAND_FORMS)('%s', (form) => {
  const withTimeout = (ms: number): string => form.replace(/ SECONDS\b/, ` ${ms / 1000}`).replace(/ MS\b/, ` ${ms}`);
  expect(shortened(withTimeout(9000), 1500.5)).toBe(withTimeout(7500));
  expect(shortened(withTimeout(9000), 9000)).toBe(withTimeout(1));
  expect(shortened(withTimeout(9000), -1000)).toBe(withTimeout(10_000));
  expect(shortened(withTimeout(0), 1000)).toBe(withTimeout(0));
});

test.each([
  'blpop a -1',
  'blpop a x',
  'blpop a 1e30',
  'blpop a \t5',
  'xread BLOCK 1.5 STREAMS a 0',
  'xread STREAMS a 0',
])('an invalid or missing timeout is kept: %s', (command) => expect(shortened(command, 1000)).toBe(command));
