/**
 * Compares this tree with an earlier commit, in alternating pairs (paired-runs.ts).
 *
 *   npm run bench -- pairs <commit> [--pairs 20] [--requests 1000000] [--workers 2]
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { PROJECT_FOLDER, SKEIN_FROM_SOURCE } from '../../test/support/server-command.ts';
import type { ServerGroup, ServerProcess } from '../../test/support/server-process.ts';
import { compareInPairs } from '../support/paired-runs.ts';

const text = { type: 'string' } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    pairs: { ...text, default: '20' },
    requests: { ...text, default: '1000000' },
    workers: { ...text, default: '2' },
  },
});
if (positionals.length !== 1) throw new Error('name the commit to compare with');
const [commit] = positionals;

function unpack(folder: string): void {
  const archive = join(folder, 'commit.tar');
  execFileSync('git', ['archive', '--output', archive, commit], { cwd: PROJECT_FOLDER });
  execFileSync('tar', ['-xf', archive], { cwd: folder });
  symlinkSync(join(PROJECT_FOLDER, 'node_modules'), join(folder, 'node_modules'));
}

function startFrom(folder: string, servers: ServerGroup): Promise<ServerProcess> {
  const command = { ...SKEIN_FROM_SOURCE, args: [join(folder, 'src/main.ts')] };
  return servers.start({ command, skeinOptions: { workers: values.workers } });
}

const folder = mkdtempSync(join(tmpdir(), 'skein-commit-'));
try {
  unpack(folder);
  const table = await compareInPairs({
    pairs: Number(values.pairs),
    requests: Number(values.requests),
    startBase: (servers) => startFrom(folder, servers),
    startOther: (servers) => startFrom(PROJECT_FOLDER, servers),
  });
  console.log(`This tree ÷ ${commit}: median (quartiles) of ${values.pairs} pairs\n\n${table}`);
} finally {
  rmSync(folder, { recursive: true });
}
