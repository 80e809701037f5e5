import { expect, test } from 'vitest';
import { RaftCore } from '../../../../src/features/raft/core/raft-core.ts';
import { RaftLog } from '../../../../src/features/raft/core/raft-log.ts';
import { NOBODY } from '../../../../src/features/raft/core/raft-types.ts';
import { headAt, memberWithId, STORY_TIMING } from '../../../simulation/raft-transcripts/story-node.ts';

const MEMBERS = { nodes: [1, 2, 3].map((id) => memberWithId(id, true)) };

test.each<[string, (core: RaftCore) => unknown]>([
  ['the term has decreased', (core) => (core.vote = { term: 2, votedFor: 2 })],
  ['the vote has changed within a term', (core) => (core.vote = { term: 3, votedFor: 3 })],
  ['the vote has changed within a term', (core) => (core.vote = { term: 3, votedFor: NOBODY })],
  ['the log has an entry of a future term', (core) => core.installed(headAt(9, 4, MEMBERS))],
  ['the commit index has decreased', (core) => core.installed(headAt(4, 1, MEMBERS))],
  ['the commit index is beyond the end of the log', (core) => core.log.commit(6)],
  ['the stored index is beyond the end of the log', (core) => core.log.stored++],
])('an assertion fails before messages are sent if %s', (violation, corrupt) => {
  const log = new RaftLog({ read: () => [] });
  log.reset(headAt(5, 1, MEMBERS));
  const options = { id: 1, timing: STORY_TIMING, messageBytes: 64, random: () => 0 };
  const core = new RaftCore(options, { term: 1, votedFor: 1 }, log, 0);
  core.vote = { term: 3, votedFor: 2 };
  core.flush(0);
  corrupt(core);
  expect(() => core.flush(0)).toThrow(`Raft invariant violated: ${violation}`);
});
