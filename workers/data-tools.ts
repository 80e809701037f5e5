/**
 * The programs `skein check`, `skein migrate` and `skein export`, and the tasks of their threads
 * (src/tools/check/tool-pool.ts). They share most of their code, and so one file of the bundle.
 */
export { runCheck } from '../src/tools/check/check-command.ts';
export { runFileTask } from '../src/tools/check/file-tasks.ts';
export { runFingerprintTask } from '../src/tools/migrate/fingerprints.ts';
export { runExport } from '../src/tools/migrate/run-export.ts';
export { runMigrate } from '../src/tools/migrate/run-migrate.ts';
