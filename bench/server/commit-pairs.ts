/**
 * Compares the working tree with an earlier commit in alternating paired runs (paired-runs.ts). The servers and the
 * load generator share one core, which keeps the server saturated, so its CPU time measures work and not wakeups.
 *
 *   npm run bench -- pairs <commit> [--pairs 20] [--requests 1000000] [--workers 1] [--unpinned] [--sources]
 *     [--raft leader|follower]
 *
 * Both versions run as the bundle that users install. `--sources` runs src/main.ts instead, in which imported constants
 * are loaded from memory. `--raft` sends the load to that member of a group of three, and shows only its CPU time.
 */
import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { RaftGroup } from '../../test/e2e/raft/raft-group.ts';
import { PROJECT_DIRECTORY } from '../../test/support/server-command.ts';
import type { ServerGroup, ServerProcess } from '../../test/support/server-process.ts';
import { serverOfTree, unpackCommit } from '../support/earlier-commit.ts';
import { compareInPairs } from '../support/paired-runs.ts';

const text = { type: 'string' } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    pairs: { ...text, default: '20' },
    requests: { ...text, default: '1000000' },
    workers: { ...text, default: '1' },
    raft: text,
    unpinned: { type: 'boolean', default: false },
    sources: { type: 'boolean', default: false },
  },
});
if (positionals.length !== 1) throw new Error('name the commit to compare with');
if (![undefined, 'leader', 'follower'].includes(values.raft)) throw new Error('--raft takes leader or follower');
const [commit] = positionals;
// Pin this process to core 0. Child processes inherit the CPU affinity.
if (!values.unpinned) execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', '0', String(process.pid)]);

/** Builds the tree in `directory` if that is needed, and returns a function that starts its server. */
function starter(directory: string): (servers: ServerGroup) => Promise<ServerProcess> {
  const command = serverOfTree(directory, values.sources);
  const skeinOptions = { workers: values.workers };
  if (values.raft === undefined) return (servers) => servers.start({ command, skeinOptions });
  return async (servers) => {
    const group = new RaftGroup();
    for (let i = 0; i < 3; i++) servers.add(await group.add({ ...skeinOptions, save: '' }, { command }));
    await group.untilVoters(3);
    const leader = await group.leader();
    return values.raft === 'leader' ? leader : group.others(leader)[0];
  };
}

const table = await compareInPairs({
  pairs: Number(values.pairs),
  requests: Number(values.requests),
  startBase: starter(unpackCommit(commit)),
  startOther: starter(PROJECT_DIRECTORY),
});
console.log(`This tree ÷ ${commit}: median (quartiles) of ${values.pairs} pairs\n\n${table}`);
