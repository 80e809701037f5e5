/** Checks what embedded servers leave behind in the host process. Each test runs in its own process. */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';

const PRELUDE = `
  import { readdirSync } from 'node:fs';
  import net from 'node:net';
  import { runInNewContext } from 'node:vm';
  import { createServer } from './src/embedded/embedded-server.ts';

  async function serve(line) {
    const server = await createServer();
    const client = net.connect(server.port, '127.0.0.1', () => client.write(line + '\\r\\n'));
    const reply = await new Promise((resolve) => client.once('data', resolve));
    client.destroy();
    await server.close();
    return { server, reply: String(reply) };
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

test.runIf(process.platform === 'linux')('closed servers leave nothing behind', () => {
  const [early, late] = run(
    STEADY_ENGINE,
    `const memories = [];
    async function countAfter(servers) {
      for (let i = 0; i < servers; i++) {
        const { server } = await serve('EVAL "return redis.call([[SET]], [[k]], 1)" 0');
        memories.push(new WeakRef(server.acceptor.memory.shared.shards[0].arena.pool.segments[0]));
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
  // Per-thread caches may still refer to the last server.
  expect(late.memories).toBeLessThanOrEqual(2);
  // 200 leaked servers would take 50 MB of heap and 400 MB in total.
  expect(late.heapUsed - early.heapUsed).toBeLessThan(3e6);
  expect(late.rss - early.rss).toBeLessThan(40e6);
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
