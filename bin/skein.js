#!/usr/bin/env node
/**
 * The `skein` executable. The published package ships a prebuilt bundle. In a clone of the repository, this script
 * builds the same bundle whenever the sources have changed.
 */
import { existsSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';

const builder = fileURLToPath(new URL('../build/cached-build.ts', import.meta.url));
const isClone = existsSync(builder);

function fail(text) {
  process.stderr.write(`${text}\n`);
  process.exit(1);
}

if (isClone && !existsSync(new URL('../node_modules/rolldown', import.meta.url))) fail('Run `npm install` first.');
// Check the version before loading the bundle: an old Node.js would fail while loading it and print pages of minified
// code. Bun and Deno report the version that they emulate, of which only the major number matters.
const [major, minor] = process.versions.node.split('.').map(Number);
const isNode = !('bun' in process.versions || 'deno' in process.versions);
if (major < 26 || (isNode && major === 26 && minor < 9))
  fail(`Skein needs Node.js 26.9 or later; this is ${process.versions.node}.`);

if (isClone) {
  // `npm start` forwards signals only to its shell, which may exit without forwarding them. So the server is given the
  // parent's pid to watch (src/server/main/shutdown.ts).
  if (process.env.npm_lifecycle_event === 'start' && process.env.npm_package_name === 'skein-server')
    process.env.SKEIN_PARENT = String(process.ppid);
  // Build in a child process, so that the server does not retain the bundler's memory.
  const { spawnSync } = await import('node:child_process');
  const built = spawnSync(process.execPath, [builder], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  if (built.status !== 0) fail(`The server could not be built${built.error ? `: ${built.error.message}` : '.'}`);
  // Point argv[1] at the bundle, because the server executes that path when it re-executes itself or daemonizes.
  process.argv[1] = built.stdout.trim();
  await import(pathToFileURL(process.argv[1]).href);
} else {
  await import('../dist/src/main.js');
}
