/** `skein cli` on a terminal. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { TerminalProgram } from '../../support/terminal-program.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
const programs: TerminalProgram[] = [];
let server: ServerProcess;
beforeAll(async () => {
  server = await servers.start({ command: SKEIN });
});
afterEach(() => {
  for (const program of programs.splice(0)) program.kill();
});
afterAll(() => servers.removeAll());

async function open(): Promise<TerminalProgram> {
  const args = [...SKEIN.args, 'cli', '-p', String(server.port)];
  const program = new TerminalProgram(process.execPath, args, { HOME: server.directory });
  programs.push(program);
  await program.shows(`127.0.0.1:${server.port}> `);
  return program;
}

const CTRL_C = '\x03';
const CTRL_D = '\x04';
const LEFT = '\x1b[D';
const UP = '\x1b[A';

describeWith(['python3'], 'skein cli on a terminal', () => {
  test('the prompt shows database, transaction and subscription', async () => {
    const program = await open();
    await program.type('select 3\r', '[3]> ');
    await program.type('multi\r', '[3](TX)> ');
    await program.type('incr n\r', 'QUEUED\n');
    await program.type('exec\r', '1) (integer) 1\n');
    await program.type('subscribe news\r', 'press Ctrl-C to quit or any key to type command');
    const client = await server.connect();
    await client.call('PUBLISH', 'news', 'hello');
    await program.shows('3) "hello"\n');
    await program.type('p', '[3](subscribed mode)> p');
    await program.type('ing\r', '1) "pong"\n');
    await program.type(CTRL_C, '[3]> ');
    await program.type('get n\r', '"1"\n');
    await program.type(CTRL_D, '\n');
    expect(await program.exit).toBe(0);
  });

  test('hints show the missing arguments, and Tab completes', async () => {
    const program = await open();
    await program.type('copy ', 'source destination [DB destination-db] [REPLACE]');
    expect(await program.type('a b replace ', '[DB destination-db]')).not.toContain('[REPLACE]');
    // The hint is erased when the line is submitted.
    expect(await program.type('\r', '(integer) 0\n')).not.toContain('DB');
    // Pressing Enter with the cursor inside a line submits the whole line.
    await program.type('echo wordsx', 'wordsx');
    await program.type(`${LEFT}\x7f`, 'x');
    await program.type('\r', '"wordx"\n');
    await program.type('dbs\t', 'dbsize');
    await program.type('\r', '(integer) ');
    await program.type('help get\r', 'GET key\n');
    await program.type(':set nohints\r', '> ');
    await program.type('get', 'get');
    expect(await program.type(' k\r', '(nil)\n')).not.toContain('key');
  });

  test('completes and runs the FT.* search commands', async () => {
    const program = await open();
    await program.type('ft.cr\t', 'ft.create');
    await program.type(' shoes ', '[ON HASH|JSON] [PREFIX nargs');
    await program.type('prefix 1 shoe: schema name text\r', 'OK\n');
    await program.type('hset shoe:1 name "red boots"\r', '(integer) 1\n');
    await program.type('ft.search shoes "@name:(red boot)"\r', '2) "shoe:1"\n3) 1) "name"\n   2) "red boots"\n');
    await program.type('ft.dropindex shoes dd\r', 'OK\n');
  });

  test('Ctrl-C interrupts a blocked command, then exits the program', async () => {
    const program = await open();
    await program.type('blpop none 0\r', '\n');
    const client = await server.connect();
    await waitUntil('the client waits', async () =>
      String(await client.call('INFO', 'clients')).includes('blocked_clients:1'),
    );
    await program.type(CTRL_C, '> ');
    await program.type('ping\r', 'PONG\n');
    await program.type(CTRL_C, '\n');
    expect(await program.exit).toBe(0);
  });

  test('the history is saved across sessions, without passwords', async () => {
    const first = await open();
    await first.type('echo remembered\r', '"remembered"\n');
    await first.type('config set requirepass ""\r', 'OK\n');
    await first.type('auth default secret\r', '> ');
    // The current session still has the line in its history.
    await first.type(UP, 'auth default secret');
    first.kill();
    const second = await open();
    await second.type(UP, 'echo remembered');
    const file = readFileSync(join(server.directory, '.rediscli_history'), 'utf8');
    expect(file).toContain('echo remembered\n');
    expect(file).not.toMatch(/auth|requirepass/);
  });
});
