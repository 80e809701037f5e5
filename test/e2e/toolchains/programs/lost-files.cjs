/** Runs commands while the late files of the library cannot be read, and again afterwards. Prints how many have failed each time. */
const Module = require('node:module');
const { createServer } = require('skein-server');

const COMMANDS = [
  ['HSET', 'hash', 'field', 'value'],
  ['XGROUP', 'CREATE', 'stream', 'group', '$', 'MKSTREAM'],
  ['JSON.SET', 'document', '$', '1'],
  ['BF.ADD', 'filter', 'item'],
  ['VADD', 'vectors', 'VALUES', 2, 1, 0, 'element'],
  ['FT.CREATE', 'index', 'SKIPINITIALSCAN', 'SCHEMA', 'field', 'TAG'],
  ['EVAL', "return redis.call('SADD', 'set', 'member')", 0],
];

async function countFailures({ db }) {
  const results = await Promise.allSettled(COMMANDS.map((words) => db.async.call(...words)));
  db.flushall();
  return results.filter(({ status }) => status === 'rejected').length;
}

async function main() {
  const server = await createServer({ port: false });
  server.db.flushall();
  const { require: original } = Module.prototype;
  Module.prototype.require = function (name) {
    if (/late|search-code/.test(name)) throw new Error('EMFILE: too many open files');
    return original.call(this, name);
  };
  const without = await countFailures(server);
  Module.prototype.require = original;
  console.log(without > 0, await countFailures(server));
  await server.close();
}

void main();
