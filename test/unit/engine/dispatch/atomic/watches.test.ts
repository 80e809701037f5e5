/** The bookkeeping of a session's watches. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Handle } from '../../../../../native-free-shm/memory/handle.ts';
import { InterestTable } from '../../../../../src/storage/shard/interest-table.ts';
import { InProcess } from '../../../commands/in-process.ts';

test('UNWATCH removes a watch whose handle is negative, as in a pool of more than 32 GiB', () => {
  const handle = (32 << 26) as Handle;
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(InterestTable.prototype, 'watch').mockReturnValue(handle);
  const unwatch = vi.spyOn(InterestTable.prototype, 'unwatch').mockReturnValue();
  const server = new InProcess();
  server.run('WATCH', 'k');
  server.run('UNWATCH');
  expect(unwatch.mock.calls).toEqual([[handle]]);
});
