/** The recipe "Add a setting" of src/config/README.md works, with the two edits taken from that page. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { planted } from '../../support/planted-server.ts';

const SRC = new URL('../../../src/', import.meta.url);
const PROGRAM = `
import { createServer } from '${new URL('embedded/embedded-server.ts', SRC)}';
const server = await createServer({ port: false, ownThread: true, 'strlen-max': 3 });
const { db } = server;
db.set('key', '0123456789');
// Counts the calls sent to the server, including this INFO. A read goes to the server if the latch happens to be held.
const serverCalls = () => Number(/total_reads_processed:(\\d+)/.exec(db.call('INFO', 'stats'))[1]);
function readLocally() {
  for (let attempt = 0; attempt < 100; attempt++) {
    const before = serverCalls();
    const length = db.strlen('key');
    if (serverCalls() === before + 1) return length;
  }
  throw new Error('STRLEN never ran in the attached thread');
}
const read = () => ({ local: readLocally(), server: db.multi().strlen('key').exec()[0] });
const atStart = read();
await db.async.call('CONFIG', 'SET', 'strlen-max', 7);
console.log(JSON.stringify([atStart, read()]));
await server.close();
`;

test('a setting added as in config/README.md applies to reads with ownThread, also after CONFIG SET', async () => {
  const readme = readFileSync(new URL('config/README.md', SRC), 'utf8');
  const [entry, use] = Array.from(readme.matchAll(/```ts\n(.*?)```/gs), ([, code]) => code);
  const { nodeOptions, env } = planted([
    { file: 'src/config/settings-own.ts', text: 'OWN_SETTINGS = [', replacement: `OWN_SETTINGS = [${entry}` },
    {
      file: 'src/commands/strings/string-read.ts',
      text: 'reply.integer(h === 0 ? 0 : ctx.ks.valueBytes(h));',
      replacement: use,
    },
  ]);
  const directory = await mkdtemp(join(tmpdir(), 'skein-new-setting-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const program = join(directory, 'program.mjs');
  writeFileSync(program, PROGRAM);
  const run = promisify(execFile)(process.execPath, [...nodeOptions, program], { env: { ...process.env, ...env } });
  onTestFinished(() => void run.child.kill());
  expect(JSON.parse((await run).stdout)).toEqual([
    { local: 3, server: 3 },
    { local: 7, server: 7 },
  ]);
});
