import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Reply } from '../../../../src/resp/reply-decoder.ts';
import { WritePause } from '../../../../src/tools/migrate/write-pause.ts';

const reply = (text: string, items: Reply[] = []): Reply => ({ kind: 'string', text, items });
const specOf = (name: string): Reply =>
  reply('', [reply(name), reply('-3'), reply('', [reply('write'), reply('blocking')])]);

/**
 * Returns a WritePause for a fake source server whose command statistics contain only BLPOP, with `state.pops` calls.
 */
function pauseOf(state: { pops: number }): WritePause {
  const ask = async (command: string, ...args: string[]): Promise<Reply> =>
    command === 'COMMAND' ? reply('', args.slice(1).map(specOf)) : reply(`cmdstat_blpop:calls=${state.pops}`);
  return new WritePause({ ask, info: async () => new Map([['role', 'master']]), isRaft: false }, true);
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test('a blocking command counts as a write only if the pause may have lapsed', async () => {
  const state = { pops: 1 };
  const pause = pauseOf(state);
  await pause.begin();
  state.pops++;
  await vi.advanceTimersByTimeAsync(30_000);
  await pause.verify();
  vi.setSystemTime(Date.now() + 30_000);
  await expect(pause.verify()).rejects.toThrow('accepted writes');
  // Renewing the pause later does not undo the lapse, so the renewal also fails.
  await expect(pause.keep()).rejects.toThrow('accepted writes');
});

test('the write pause fails to begin if the source reports no command statistics', async () => {
  await expect(pauseOf({ pops: 0 }).begin()).rejects.toThrow('does not count its commands');
});
