import { expect, test } from 'vitest';
import { COMMANDS } from '../../../src/features/list.ts';
import { InProcess } from './in-process.ts';

test('a handler that does not signal its modification fails its test', () => {
  const server = new InProcess();
  const command = COMMANDS.byName('set')!;
  const { run } = command;
  const forgetful = Object.assign(command, {
    run: (...call: Parameters<NonNullable<typeof run>>) => {
      run!(...call);
      call[0].countChanges(-call[0].dirty);
    },
  });
  try {
    expect(() => server.run('SET', 'k', 'v')).toThrow('set changed something without CommandContext.signalModified');
  } finally {
    Object.assign(forgetful, { run });
  }
  expect(server.run('SET', 'k', 'w')).toBe('+OK\r\n');
});
