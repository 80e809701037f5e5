/**
 * Compares the working tree with an earlier commit in alternating paired runs (paired-runs.ts). The servers and the
 * load generator share one core, which keeps the server saturated, so its CPU time measures work and not wakeups.
 *
 *   npm run bench -- pairs <commit> [--pairs 20] [--requests 1000000] [--workers 1] [--unpinned] [--sources]
 *
 * Both versions run as the bundle that users install. `--sources` runs src/main.ts instead, in which imported constants
 * are loaded from memory.
 */
import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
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
    unpinned: { type: 'boolean', default: false },
    sources: { type: 'boolean', default: false },
  },
});
if (positionals.length !== 1) throw new Error('name the commit to compare with');
const [commit] = positionals;
// Pin this process to core 0. Child processes inherit the CPU affinity.
if (!values.unpinned) execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', '0', String(process.pid)]);

/** Builds the tree in `directory` if that is needed, and returns a function that starts its server. */
function starter(directory: string): (servers: ServerGroup) => Promise<ServerProcess> {
  const command = serverOfTree(directory, values.sources);
  return (servers) => servers.start({ command, skeinOptions: { workers: values.workers } });
}

const table = await compareInPairs({
  pairs: Number(values.pairs),
  requests: Number(values.requests),
  startBase: starter(unpackCommit(commit)),
  startOther: starter(PROJECT_DIRECTORY),
});
console.log(`This tree ÷ ${commit}: median (quartiles) of ${values.pairs} pairs\n\n${table}`);
