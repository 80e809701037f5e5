/** Builds the server of another commit, for comparison with the working tree. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PROJECT_DIRECTORY, type ServerCommand, SKEIN_FROM_SOURCE } from '../../test/support/server-command.ts';

/**
 * Extracts a commit into a temporary directory that shares the working tree's node_modules, and returns the directory.
 * It is removed when the process exits.
 */
export function unpackCommit(commit: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-commit-'));
  process.on('exit', () => rmSync(directory, { recursive: true }));
  const archive = join(directory, 'commit.tar');
  execFileSync('git', ['archive', '--output', archive, commit], { cwd: PROJECT_DIRECTORY, encoding: 'utf8' });
  execFileSync('tar', ['-xf', archive], { cwd: directory });
  symlinkSync(join(PROJECT_DIRECTORY, 'node_modules'), join(directory, 'node_modules'));
  return directory;
}

/**
 * Returns the command that starts the server of the tree in `directory`. Builds and uses the bundle unless
 * `fromSources` is set.
 */
export function serverOfTree(directory: string, fromSources = false): ServerCommand {
  if (!fromSources) execFileSync('npm', ['run', '--silent', 'build'], { cwd: directory, stdio: 'inherit' });
  return { ...SKEIN_FROM_SOURCE, args: [join(directory, fromSources ? 'src/main.ts' : 'dist/src/main.js')] };
}
