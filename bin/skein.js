#!/usr/bin/env node
/** The program `skein`. The package has the bundle. A clone builds the same bundle when its sources have changed. */
import { existsSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';

const builder = fileURLToPath(new URL('../build/cached-build.ts', import.meta.url));
const isClone = existsSync(builder);

function fail(text) {
  process.stderr.write(`${text}\n`);
  process.exit(1);
}

if (isClone && !existsSync(new URL('../node_modules/rolldown', import.meta.url))) fail('Run `npm install` first.');
// The check is here, because an old Node.js fails while it loads the bundle, and then prints pages of minified code.
const [major, minor] = process.versions.node.split('.').map(Number);
if (major < 22 || (major === 22 && minor < 12))
  fail(`Skein needs Node.js 22.12 or later; this is ${process.versions.node}.`);

if (isClone) {
  // `npm start` passes signals only to its shell, which may end without passing them on (src/server/main/shutdown.ts).
  if (process.env.npm_lifecycle_event === 'start' && process.env.npm_package_name === 'skein-server')
    process.env.SKEIN_PARENT = String(process.ppid);
  // The build has a process of its own, so that the server does not keep the memory of the bundler.
  const { spawnSync } = await import('node:child_process');
  // Only the Node.js of the clone is sure to run TypeScript.
  const name = process.platform === 'win32' ? 'node.exe' : 'node';
  const ownNode = fileURLToPath(new URL(`../node_modules/node/bin/${name}`, import.meta.url));
  const built = spawnSync(existsSync(ownNode) ? ownNode : process.execPath, [builder], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  if (built.status !== 0) fail(`The server could not be built${built.error ? `: ${built.error.message}` : '.'}`);
  // A server that starts over, or starts a daemon, runs this path again.
  process.argv[1] = built.stdout.trim();
  await import(pathToFileURL(process.argv[1]).href);
} else {
  await import('../dist/src/main.js');
}
