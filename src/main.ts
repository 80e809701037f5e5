#!/usr/bin/env node
/** The command-line entry point, equivalent to redis-server. bin/skein.js has already checked the Node.js version. */
import nodeModule from 'node:module';
import type { Subcommand } from './config/settings-parser.ts';
import { startWithNotifySocket } from './env/notify-socket.ts';
import { reExec } from './env/re-exec.ts';
import { THREADS_SHARE_FILES } from './env/runtime.ts';

const dataTools = () => import('../workers/data-tools.ts');
/**
 * Each function loads a subcommand, runs it with the arguments after the subcommand's name, and returns the exit
 * status.
 */
const SUBCOMMANDS: Record<Subcommand, (args: string[]) => Promise<number>> = {
  cli: async (args) => (await import('./tools/cli/run-cli.ts')).runCli(args),
  check: async (args) => (await dataTools()).runCheck(args),
  tune: async (args) => (await import('./tools/tune/run-tune.ts')).runTune(args, import.meta.filename),
  health: async (args) => (await import('./tools/health/run-health.ts')).runHealth(args),
  migrate: async (args) => (await dataTools()).runMigrate(args),
  export: async (args) => (await dataTools()).runExport(args),
  backup: async (args) => (await dataTools()).runBackup(args),
  restore: async (args) => (await dataTools()).runRestore(args),
};

// Ignore SIGUSR1. By default it starts Node.js's debugger, through which any local user could run code in this process.
process.on('SIGUSR1', () => {});
const [subcommand, ...words] = process.argv.slice(2);
// Overwrite the process title, because these subcommands' arguments may contain a password that `ps` would show to all
// users.
if (['cli', 'tune', 'migrate', 'restore'].includes(subcommand)) process.title = `skein ${subcommand}`;
if (Object.hasOwn(SUBCOMMANDS, subcommand)) {
  const { runTool } = await import('./tools/run-tool.ts');
  process.exit(await runTool(() => SUBCOMMANDS[subcommand as Subcommand](words)));
}
if (!THREADS_SHARE_FILES || process.versions.bun !== undefined) {
  process.stderr.write(
    'The server needs Node.js: Bun and Deno cannot pass sockets between threads. createServer() works in both.\n',
  );
  process.exit(1);
}
const { inheritedDescriptors, keepAcrossExec } = await import('./env/descriptors/inherited.ts');
const inherited = inheritedDescriptors();
const { libcTunables } = await import('./env/libc-tunables.ts');
const { privateCompileCache } = await import('./env/compile-cache.ts');

// Some settings must be in the environment when the process starts, so the process re-executes itself (execve, same
// pid):
// - GLIBC_TUNABLES makes malloc retain little free memory.
// - The systemd notification socket is opened, if there is one.
// - NODE_COMPILE_CACHE caches compiled code on disk for all threads, not only for what this thread loads from now on.
const wanted: Record<string, string> = {};
const { env } = process;
if (env['GLIBC_TUNABLES'] === undefined && process.platform === 'linux') wanted['GLIBC_TUNABLES'] = libcTunables();
const choosesCache = env['NODE_COMPILE_CACHE'] === undefined && env['NODE_DISABLE_COMPILE_CACHE'] === undefined;
const compileCache = choosesCache ? privateCompileCache(env) : null;
if (compileCache !== null) wanted['NODE_COMPILE_CACHE'] = compileCache;
// libc may remove a variable from the environment, so a separate marker records that the process has re-executed
// itself. Windows has no execve, and Node.js's permission model can forbid it.
const hasReExecuted = env['SKEIN_STARTED_OVER'] === String(process.pid);
if (typeof process.execve === 'function' && !hasReExecuted && process.permission?.has('child') !== false) {
  const args = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const next = { ...env, ...wanted, SKEIN_STARTED_OVER: String(process.pid) };
  const opener = startWithNotifySocket(args, env);
  // The settings may name an inherited descriptor, which matters more than the tuning.
  const keepsDescriptors = keepAcrossExec(inherited ?? []);
  if (opener !== null) reExec(opener.path, opener.args, { ...next, ...opener.env });
  if (keepsDescriptors && Object.keys(wanted).length > 0) reExec(process.execPath, args, next);
}
const { collectBuffersWhileYoung, enlargeYoungGeneration } = await import('./env/compiler.ts');
enlargeYoungGeneration();
collectBuffersWhileYoung();
const { findModulesByPath } = await import('./env/source-modules.ts');
findModulesByPath(import.meta.filename);
// Reached with a cache only if the process could not re-execute itself. Enable the cache for this thread; the other
// threads read the variable when they start.
if (compileCache !== null) {
  env['NODE_COMPILE_CACHE'] = compileCache;
  nodeModule.enableCompileCache(compileCache);
}
const { startServer } = await import('../workers/acceptor.ts');
await startServer(process.argv.slice(2), inherited);
