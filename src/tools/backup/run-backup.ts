/** `skein backup`. README.md describes its parts. */

import { isSystemError } from '../../env/thrown.ts';
import { DamageError, UnknownDataError } from '../../storage/files/damage.ts';
import { isReplayError } from '../check/trial-replay.ts';
import { CommandFailed } from '../cli/client-session.ts';
import { UsageError } from '../cli/option-values.ts';
import { MigrateError } from '../migrate/peer.ts';
import { BackupError } from '../transfer/sync-link.ts';
import { showProgress } from '../tune/tune-screen.ts';
import { damageText } from './archive-survey.ts';
import { chooseSource, keepArchive } from './archiver.ts';
import { BACKUP_USAGE, parseBackupOptions } from './backup-options.ts';
import { backUp } from './single-backup.ts';
import { systemToolHost } from './tool-host.ts';

const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const;

/** Runs `skein backup`, and returns the exit status. */
export function runBackup(args: readonly string[]): Promise<number> {
  return runTool('backup', BACKUP_USAGE, args, async () => {
    const { sources, path, replaces, follow } = parseBackupOptions(args, process.env);
    const host = systemToolHost;
    const stop = new AbortController();
    // `process.exit` runs the handlers that remove temporary files. A second signal ends the process at once.
    for (const signal of STOP_SIGNALS) process.once(signal, () => (follow === null ? process.exit(1) : stop.abort()));
    if (follow === null) await backUp(host, await chooseSource(host, sources), path, replaces);
    else await keepArchive(host, sources, path, follow, stop.signal);
  });
}

/** Runs a tool, prints its usage or its error, and returns the exit status. */
export async function runTool(name: string, usage: string, args: readonly string[], work: () => Promise<void>) {
  try {
    if (args.includes('--help')) process.stdout.write(usage);
    else await work();
    return 0;
  } catch (error) {
    const isExpected = [UsageError, BackupError, MigrateError, CommandFailed].some((kind) => error instanceof kind);
    if (!isExpected && !isReplayError(error) && !isSystemError(error)) throw error;
    // The advice of a DamageError is to restore a backup.
    const isDamage = error instanceof DamageError && !(error instanceof UnknownDataError);
    const text = isDamage ? damageText(error) : (error as Error).message;
    showProgress('');
    process.stderr.write(`${text}\n${error instanceof UsageError ? `See skein ${name} --help.\n` : ''}`);
    return 1;
  }
}
