/**
 * Covers behaviour that differs between operating systems and processors, with few server starts.
 * test/platforms/short-run.sh also runs this file under Wine and on emulated arm64.
 */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'skein ä-'));
});
afterEach(async () => {
  await servers.removeAll();
  rmSync(directory, { recursive: true });
});

test('increments from two workers survive a rewrite and a kill, starting from an empty appendonlydir', async () => {
  mkdirSync(join(directory, 'appendonlydir'));
  const options = { appendonly: 'yes', appendfsync: 'always' };
  const skeinOptions = { workers: 2, shards: 2, 'connection-routing': 'even' };
  const server = await servers.start({ command: SKEIN, directory, options, skeinOptions });
  const clients = [await server.connect(), await server.connect()];
  const script = ['EVAL', "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2])", 2, 'a', 'b'];
  const count = () => Promise.all(clients.map((client) => client.pipeline(Array(100).fill(script))));
  await count();
  await clients[0].must('BGREWRITEAOF');
  await count();
  await waitUntil('the rewrite', async () => String(await clients[0].must('INFO')).includes('aof_rewrites:1'));
  await server.kill();
  const again = servers.add(await server.restart());
  expect(await (await again.connect()).call('MGET', 'a', 'b')).toEqual(['400', '400']);
  expect(await again.stop()).toEqual({ code: 0, signal: null });
});

test('the library saves while dump.rdb is open for reading, and loads a dump.rdb.next left by a crash', async () => {
  // Use the library in a separate process, so that an emulator can run it.
  const program = `
    const fs = require('node:fs'), [library, dir] = process.argv.slice(1), path = dir + '/dump.rdb';
    const start = () => require(library).createServer({ dir, port: false, appendonly: false });
    async function main() {
      const server = await start();
      const save = (value) => (server.db.set('key', value), server.db.async.call('SAVE'));
      await save('old');
      const [old, reader] = [fs.readFileSync(path), fs.openSync(path, 'r')];
      await save('new');
      const readsOld = fs.readFileSync(reader).equals(old);
      fs.closeSync(reader);
      await server.close();
      const names = fs.readdirSync(dir).filter((name) => !name.startsWith('.'));
      fs.renameSync(path, path + '.next');
      const again = await start();
      console.log(JSON.stringify({ readsOld, names, loaded: again.db.get('key') }));
      await again.close();
    }
    main();`;
  const { stdout, stderr, code } = await run(process.execPath, ['-e', program, await bundleLibrary(), directory]);
  expect(code, stderr).toBe(0);
  expect(JSON.parse(stdout)).toEqual({ readsOld: true, names: ['dump.rdb'], loaded: 'new' });
});
