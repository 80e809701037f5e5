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

/** Writing the first shard's file takes so long that the second one is written meanwhile. */
const SLOW_FIRST_FILE: Plant = {
  file: 'src/storage/journal/journal-drain.ts',
  text: 'private writePublished(): boolean {',
  replacement: `private writePublished(): boolean { if (this.shard === 0) ${busy(300_000)}`,
};

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

describeSkein('a partly written transaction', () => {
  test.each(['no', 'everysec', 'always'])(
    'delays the replies to later commands: appendfsync %s',
    async (appendfsync) => {
      const options = { appendonly: 'yes', appendfsync };
      const skeinOptions = { workers: 2, shards: SHARDS };
      const server = await servers.start({ ...planted([SLOW_FIRST_FILE]), options, skeinOptions });
      // The clients are on different workers. The reply to MSET is held until its file is written.
      const [one, other] = [await server.connect(), await server.connect()];
      one.call('MSET', FIRST, 'tx', SECOND, 'tx').catch(() => {});
      await waitUntil('the other client sees it', async () => (await other.call('GET', SECOND)) === 'tx');
      expect(await other.call('APPEND', SECOND, '+')).toBe('tx+'.length);
      await server.kill();
      recordFaults('kills at a planted place');
      const again = servers.add(await server.restart(planted([])));
      expect(await (await again.connect()).call('MGET', FIRST, SECOND)).toEqual(['tx', 'tx+']);
    },
  );
});
