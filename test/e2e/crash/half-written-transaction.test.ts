/**
 * If the process dies while a cross-shard transaction is in only one of its two files, recovery rolls it back along
 * with everything after it in that file. So nothing after it may be acknowledged until then, under any policy.
 */
import { afterEach, expect, test } from 'vitest';
import { busy, type Plant, planted } from '../../support/planted-server.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from './data-files.ts';
import { recordFaults } from './fault-tally.ts';

const SHARDS = 2;
/** Keys of the first and the second shard. */
const FIRST = 'b';
const SECOND = 'a';

/** Delays the write to the second shard's file, while the first file already has its part. */
const SLOW_SECOND_FILE: Plant = {
  file: 'src/storage/journal/batch-writer.ts',
  text: 'const { start, end } = this;',
  replacement: `if (this.shard === 1) ${busy(300_000)} const { start, end } = this;`,
};

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

describeSkein('a partly written transaction', () => {
  test.each(['no', 'everysec', 'always'])(
    'delays the replies to later commands: appendfsync %s',
    async (appendfsync) => {
      const options = { appendonly: 'yes', appendfsync };
      const skeinOptions = { workers: 2, shards: SHARDS };
      const server = await servers.start({ ...planted([SLOW_SECOND_FILE]), options, skeinOptions });
      // The clients are on different workers. The reply to MSET is held until its file is written.
      const [one, other] = [await server.connect(), await server.connect()];
      one.call('MSET', FIRST, 'tx', SECOND, 'tx').catch(() => {});
      await waitUntil('the other client sees it', async () => (await other.call('GET', FIRST)) === 'tx');
      expect(await other.call('APPEND', FIRST, '+')).toBe('tx+'.length);
      await server.kill();
      recordFaults('kills at a planted place');
      const again = servers.add(await server.restart(planted([])));
      expect(await (await again.connect()).call('MGET', FIRST, SECOND)).toEqual(['tx+', 'tx']);
    },
  );
});
