#!/usr/bin/env node
/** The entry that stands in redis-server's place. bin/skein.js has checked the version of Node.js. */
import nodeModule from 'node:module';
import type { Subcommand } from './config/settings-parser.ts';
import { startWithNotifySocket } from './env/notify-socket.ts';
import { THREADS_SHARE_FILES } from './env/runtime.ts';
import { startOver } from './env/start-over.ts';

const dataTools = () => import('../workers/data-tools.ts');
/** Each loads its program, runs it with the arguments after its name, and returns the exit status. */
const SUBCOMMANDS: Record<Subcommand, (args: string[]) => Promise<number>> = {
  cli: async (args) => (await import('./tools/cli/run-cli.ts')).runCli(args),
  check: async (args) => (await dataTools()).runCheck(args),
  tune: async (args) => (await import('./tools/tune/run-tune.ts')).runTune(args, import.meta.filename),
  health: async (args) => (await import('./tools/health/run-health.ts')).runHealth(args),
  migrate: async (args) => (await dataTools()).runMigrate(args),
  export: async (args) => (await dataTools()).runExport(args),
};

// Without a listener this signal opens Node's debugger, through which any local user could run code in the process.
process.on('SIGUSR1', () => {});
const [subcommand, ...words] = process.argv.slice(2);
// The arguments of these programs can have a password, which `ps` would show to every user of the machine.
if (['cli', 'tune', 'migrate'].includes(subcommand)) process.title = `skein ${subcommand}`;
if (Object.hasOwn(SUBCOMMANDS, subcommand)) process.exit(await SUBCOMMANDS[subcommand as Subcommand](words));
if (!THREADS_SHARE_FILES || process.versions.bun !== undefined) {
  process.stderr.write(
    'The server needs Node.js: Bun and Deno cannot pass sockets between threads. createServer() works in both.\n',
  );
  process.exit(1);
}
const { libcTunables } = await import('./env/libc-tunables.ts');
const { privateCompileCache } = await import('./env/compile-cache.ts');

// What has to stand in the environment before a process starts. The process goes on under its own id.
// - The C library keeps little free memory. It asks for huge pages behind the shared memory, unless the server can do
//   that itself.
// - The socket of systemd is opened, if there is one.
// - Compiled code is kept on disk for all threads, and not only for what the first one loads from now on.
const wanted: Record<string, string> = {};
const { env } = process;
if (env['GLIBC_TUNABLES'] === undefined && process.platform === 'linux') wanted['GLIBC_TUNABLES'] = libcTunables();
const choosesCache = env['NODE_COMPILE_CACHE'] === undefined && env['NODE_DISABLE_COMPILE_CACHE'] === undefined;
const compileCache = choosesCache ? privateCompileCache(env) : null;
if (compileCache !== null) wanted['NODE_COMPILE_CACHE'] = compileCache;
// The C library may remove a variable again, so the process notes that it has started over. The permission model
// forbids that.
const hasStartedOver = env['SKEIN_STARTED_OVER'] === String(process.pid);
if (typeof process.execve === 'function' && !hasStartedOver && process.permission?.has('child') !== false) {
  const args = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const next = { ...env, ...wanted, SKEIN_STARTED_OVER: String(process.pid) };
  const opener = startWithNotifySocket(args, env);
  if (opener !== null) startOver(opener.path, opener.args, { ...next, ...opener.env });
  if (Object.keys(wanted).length > 0) startOver(process.execPath, args, next);
}
const { enlargeYoungGeneration } = await import('./env/compiler.ts');
enlargeYoungGeneration();
const { findModulesByPath } = await import('./env/source-modules.ts');
findModulesByPath(import.meta.filename);
// The process could not start over. The other threads read the variable when they start.
if (compileCache !== null) {
  env['NODE_COMPILE_CACHE'] = compileCache;
  nodeModule.enableCompileCache(compileCache);
}
const { startServer } = await import('../workers/acceptor.ts');
await startServer(process.argv.slice(2));
