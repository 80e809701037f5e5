/** The server of another commit, for comparisons with this tree. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PROJECT_DIRECTORY, type ServerCommand, SKEIN_FROM_SOURCE } from '../../test/support/server-command.ts';

/** Returns a directory with the tree of a commit, and the packages of this one. It is removed at the exit. */
export function unpackCommit(commit: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-commit-'));
  process.on('exit', () => rmSync(directory, { recursive: true }));
  const archive = join(directory, 'commit.tar');
  execFileSync('git', ['archive', '--output', archive, commit], { cwd: PROJECT_DIRECTORY });
  execFileSync('tar', ['-xf', archive], { cwd: directory });
  symlinkSync(join(PROJECT_DIRECTORY, 'node_modules'), join(directory, 'node_modules'));
  return directory;
}

/** Returns the server of the tree in `directory`: its sources, or else its bundle, which is built now. */
export function serverOfTree(directory: string, fromSources = false): ServerCommand {
  if (!fromSources) execFileSync('npm', ['run', '--silent', 'build'], { cwd: directory, stdio: 'inherit' });
  return { ...SKEIN_FROM_SOURCE, args: [join(directory, fromSources ? 'src/main.ts' : 'dist/src/main.js')] };
}
