/**
 * A leader that is deposed while it is running neither exposes nor keeps uncommitted data.
 *
 *   npm run test:long -- raft-deposals        also with planted faults, each of which the run must detect
 */
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { runDeposal } from './deposal-run.ts';
import { RaftGroup } from './raft-group.ts';

const TASKS = 'src/features/raft/data/region-tasks.ts';
const WAITS = 'src/features/raft/data/quorum-waits.ts';

const FAULTS: [name: string, finding: string, Plant][] = [
  [
    'a reply before the commit',
    'replies of',
    {
      file: 'src/features/raft/entry-cutter.ts',
      text: 'words.storeWritten(start + length);',
      replacement: 'words.storeWritten(start + length); words.storeDurable(start + length);',
    },
  ],
  ['a read without proof', 'replies of reader', { file: WAITS, text: 'return all;', replacement: 'return positions;' }],
  [
    'a push of a lost write',
    'pushes',
    { file: WAITS, text: 'shard === PUSHES && isCommitted', replacement: 'shard === PUSHES' },
  ],
  [
    'a served client that counts as a reader',
    'replies of served',
    {
      file: 'src/features/raft/data/data-replies.ts',
      text: 'late.recordShard !== NO_RECORDS',
      replacement: 'false',
    },
  ],
  [
    'no rebuild',
    'data of the deposed leader',
    { file: TASKS, text: 'journal.head() > journal.durable()', replacement: 'false' },
  ],
  [
    'a library that survives the rebuild',
    'data of the deposed leader',
    { file: 'src/features/raft/data/worker-regions.ts', text: 'scripting.store.flushGlobals();', replacement: ';' },
  ],
];

const group = new RaftGroup();
afterEach(() => group.removeAll());

test('each held reply gets the correct outcome, and the data rolls back to the last commit', () => runDeposal(group));

test.each(process.env['RAFT_PLANTS'] === '1' ? FAULTS : [])('the run detects %s', async (_, finding, plant) => {
  await expect(runDeposal(group, planted([plant]))).rejects.toThrow(finding);
});
