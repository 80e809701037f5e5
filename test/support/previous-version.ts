/**
 * Builds the previous version, from which upgrades are tested. Its sources come from the git history, so this fails in
 * a shallow clone.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PROJECT_DIRECTORY, type ServerCommand, SKEIN_FROM_SOURCE } from './server-command.ts';

/** The commit of the previous version, which must speak the current Raft protocol. Update it with each release. */
const PREVIOUS_VERSION = '2c4a4b63236933973d4e7d9060f3597e4bee3404';
/**
 * A symbolic link to the entry file of that version's bundle. The link dangles once the build cache has evicted the
 * bundle.
 */
const LINK = join(PROJECT_DIRECTORY, `node_modules/.cache/skein-${PREVIOUS_VERSION}`);

/**
 * Returns the command that starts the previous version, and builds that version if necessary. The build uses the
 * currently installed node_modules.
 */
export function previousVersion(): ServerCommand {
  if (!existsSync(LINK)) {
    const main = build();
    rmSync(LINK, { force: true });
    symlinkSync(main, LINK);
  }
  return { ...SKEIN_FROM_SOURCE, args: [realpathSync(LINK)] };
}

function build(): string {
  const home = mkdtempSync(join(tmpdir(), 'skein-previous-'));
  try {
    execFileSync('git', ['archive', '--output', join(home, 'all.tar'), PREVIOUS_VERSION], { cwd: PROJECT_DIRECTORY });
    execFileSync('tar', ['-xf', 'all.tar'], { cwd: home });
    symlinkSync(join(PROJECT_DIRECTORY, 'node_modules'), join(home, 'node_modules'));
    const main = execFileSync(process.execPath, ['build/cached-build.ts'], { cwd: home, encoding: 'utf8' });
    return realpathSync(main.trim());
  } finally {
    rmSync(home, { recursive: true });
  }
}
