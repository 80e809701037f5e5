/** Prints the files of the library that a first server has loaded after each step, without those of earlier steps. */
const { basename } = require('node:path');
const { createServer } = require('skein-server');

const seen = new Set();

function newFiles() {
  const files = Object.keys(require.cache).filter((path) => path.includes('library') && !seen.has(path));
  for (const path of files) seen.add(path);
  return files.map((path) => basename(path, '.cjs').replace(/-[\w-]{8}$/, ''));
}

async function main() {
  const server = await createServer();
  server.db.set('key', 'value');
  server.db.get('key');
  await server.clock.advance(2000);
  const start = newFiles();
  const hasCrypto = process.moduleLoadList.includes('NativeModule crypto');
  server.db.call('JSON.SET', 'document', '$', '{}');
  console.log(JSON.stringify({ start, hasCrypto, json: newFiles() }));
  // Nothing catches this error, so Node.js prints its line.
  if (process.argv[2] === 'fail') server.db.incr('key');
  await server.close();
}

void main();
