/**
 * The entry point for `skein check`, `migrate`, `export`, `backup` and `restore`, and for the tasks of their thread
 * pools (src/tools/check/tool-pool.ts). They share most of their code, so they are bundled into one file.
 */
export { runBackup } from '../src/tools/backup/run-backup.ts';
export { runRestore } from '../src/tools/backup/run-restore.ts';
export { runCheck } from '../src/tools/check/check-command.ts';
export { runFileTask } from '../src/tools/check/file-tasks.ts';
export { runFingerprintTask } from '../src/tools/migrate/fingerprints.ts';
export { runExport } from '../src/tools/migrate/run-export.ts';
export { runMigrate } from '../src/tools/migrate/run-migrate.ts';
