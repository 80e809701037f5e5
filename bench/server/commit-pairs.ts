/**
 * Compares this tree with an earlier commit, in alternating pairs (paired-runs.ts). Servers and load share one core:
 * the server is then saturated, so its CPU time is work and not waking up.
 *
 *   npm run bench -- pairs <commit> [--pairs 20] [--requests 1000000] [--workers 1] [--unpinned] [--sources]
 *
 * Both run as the bundle that users get. `--sources` runs src/main.ts, where imported constants are loaded from memory.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { PROJECT_DIRECTORY, SKEIN_FROM_SOURCE } from '../../test/support/server-command.ts';
import type { ServerGroup, ServerProcess } from '../../test/support/server-process.ts';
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
// Child processes inherit the core.
if (!values.unpinned) execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', '0', String(process.pid)]);

function unpack(directory: string): void {
  const archive = join(directory, 'commit.tar');
  execFileSync('git', ['archive', '--output', archive, commit], { cwd: PROJECT_DIRECTORY });
  execFileSync('tar', ['-xf', archive], { cwd: directory });
  symlinkSync(join(PROJECT_DIRECTORY, 'node_modules'), join(directory, 'node_modules'));
}

/** Builds the tree in `directory` if that is needed, and returns a function that starts its server. */
function starter(directory: string): (servers: ServerGroup) => Promise<ServerProcess> {
  if (!values.sources) execFileSync('npm', ['run', '--silent', 'build'], { cwd: directory, stdio: 'inherit' });
  const main = join(directory, values.sources ? 'src/main.ts' : 'dist/src/main.js');
  const command = { ...SKEIN_FROM_SOURCE, args: [main] };
  return (servers) => servers.start({ command, skeinOptions: { workers: values.workers } });
}

const directory = mkdtempSync(join(tmpdir(), 'skein-commit-'));
try {
  unpack(directory);
  const table = await compareInPairs({
    pairs: Number(values.pairs),
    requests: Number(values.requests),
    startBase: starter(directory),
    startOther: starter(PROJECT_DIRECTORY),
  });
  console.log(`This tree ÷ ${commit}: median (quartiles) of ${values.pairs} pairs\n\n${table}`);
} finally {
  rmSync(directory, { recursive: true });
}
