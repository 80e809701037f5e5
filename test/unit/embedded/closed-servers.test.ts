/** Checks what embedded servers leave behind in the host process. Each test runs in its own process. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { pageDiscarder } from '../../../src/env/page-advice.ts';
import type { Leftovers, Scenario } from './closing-program.ts';

const PRELUDE = `
  import { readdirSync } from 'node:fs';
  import net from 'node:net';
  import { runInNewContext } from 'node:vm';
  import { createServer } from './src/embedded/embedded-server.ts';

  async function serve(line) {
    const server = await createServer();
    const client = net.connect(server.port, '127.0.0.1', () => client.write(line + '\\r\\n'));
    const reply = await new Promise((resolve) => client.once('data', resolve));
    const memory = new WeakRef(server.acceptor.memory.shared.shards[0].arena.pool.segments[0]);
    client.destroy();
    await server.close();
    return { memory, reply: String(reply) };
  }
  const print = (result) => console.log(JSON.stringify(result));
`;

function run(flags: readonly string[], program: string) {
  const args = [...flags, '--input-type=module', '-e', PRELUDE + program];
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  expect(stderr).toBe('');
  return JSON.parse(stdout);
}

/** V8's optimizing compilers and young generation use more memory as any program runs, which would hide a leak. */
const STEADY_ENGINE = ['--no-maglev', '--no-opt', '--max-semi-space-size=4', '--expose-gc'];

test.runIf(process.platform === 'linux')('closed servers leak no threads, file descriptors or memory', () => {
  const [early, late] = run(
    STEADY_ENGINE,
    `const memories = [];
    async function countAfter(servers) {
      for (let i = 0; i < servers; i++) {
        const { memory } = await serve('EVAL "return redis.call([[SET]], [[k]], 1)" 0');
        memories.push(memory);
      }
      for (let i = 0; i < 3; i++) await gc({ type: 'major', execution: 'async' });
      const { rss, heapUsed } = process.memoryUsage();
      const held = {
        threads: readdirSync('/proc/self/task').length,
        files: readdirSync('/proc/self/fd').length,
        resources: process.getActiveResourcesInfo().length,
      };
      return { rss, heapUsed, held, memories: memories.filter((memory) => memory.deref()).length };
    }
    print([await countAfter(100), await countAfter(200)]);`,
  );
  expect(late.held).toEqual(early.held);
  expect(late.memories).toBe(0);
  // 200 leaked servers would take 50 MB of heap and 400 MB in total.
  expect(late.heapUsed - early.heapUsed).toBeLessThan(3e6);
  expect(late.rss - early.rss).toBeLessThan(40e6);
});

describe.runIf(process.platform === 'linux')('while the program still references objects of a closed server', () => {
  const DIR = 'a new directory';
  const PANIC = { lastCommand: ['DEBUG', 'PANIC'] };

  test.each<[string, Scenario]>([
    ['that has run all commands', { options: { clock: 'fake-timers' }, runsAllCommands: true }],
    ['with a journal', { options: { dir: DIR, appendfsync: 'always', shards: 2 } }],
    ['with its own thread', { options: { ownThread: true } }],
    ['with both', { options: { dir: DIR, ownThread: true } }],
    ['that a client has shut down', { options: { dir: DIR }, lastCommand: ['SHUTDOWN'] }],
    ['that has failed', { options: { dir: DIR, 'enable-debug-command': 'yes' }, ...PANIC }],
  ])('%s, no file, thread or memory is left', (_, scenario) => {
    const dir = mkdtempSync(join(tmpdir(), 'skein-closed-'));
    onTestFinished(() => rmSync(dir, { recursive: true }));
    const program = [join(import.meta.dirname, 'closing-program.ts'), JSON.stringify(scenario).replace(DIR, dir)];
    const { stdout, stderr } = spawnSync(process.execPath, ['--no-warnings', ...program], { encoding: 'utf8' });
    expect(stderr).toBe('');
    const { heldBytes, returnedBytes, ...left }: Leftovers = JSON.parse(stdout);
    expect(left).toEqual({ files: [], threads: 0, codes: Array(4).fill('SKEIN_SERVER_CLOSED') });
    // Only the clock and the rings of an attached thread remain allocated. The server stored 64 MiB of data.
    expect(heldBytes).toBeLessThan(2 ** 20);
    if (pageDiscarder() !== null && scenario.lastCommand !== PANIC.lastCommand)
      expect(returnedBytes).toBeGreaterThan(48 * 2 ** 20);
  });
});

test('a script that runs out of memory leaves the V8 flags unchanged', () => {
  const [reply, gc] = run(
    ['--max-old-space-size=128'],
    `const { reply } = await serve('EVAL "return #string.rep([[x]], 4e8)" 0');
    print([reply, runInNewContext('typeof gc')]);`,
  );
  expect(reply).toContain('not enough memory');
  expect(gc).toBe('undefined');
});

test('every view of shared memory has an explicit length, because other views are slow (shared-bytes.ts)', () => {
  const places = run(
    [],
    `const places = [];
    const checked = (args) => {
      if (args[0]?.growable && args[2] === undefined) places.push(new Error().stack.split('\\n')[3]);
      return args;
    };
    Buffer.from = new Proxy(Buffer.from, { apply: (from, _, args) => from(...checked(args)) });
    for (const name of Object.getOwnPropertyNames(globalThis).filter((name) => /\\dArray$|^DataView$/.test(name)))
      globalThis[name] = new Proxy(globalThis[name], { construct: (View, args) => new View(...checked(args)) });
    await serve('SET k v');
    print(places);`,
  );
  expect(places).toEqual([]);
});
