import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { PROJECT_DIRECTORY } from '../support/server-command.ts';
import {
  banned,
  CODE_DIRECTORIES,
  crowdedDirectories,
  HOST_EXEMPTIONS,
  hostBypasses,
  longComments,
  misshapen,
  projectSources,
  ruleNames,
  undocumented,
  unknownRules,
} from './house-rules.ts';
import { filesInCircles, upwardImports } from './layers.ts';
import { withoutComments } from './parsed-source.ts';

const sources = projectSources(PROJECT_DIRECTORY);
const MADE_BY_USE = ['node_modules', 'dist', 'data', 'appendonlydir'];
const code = (path: string, text: string) => ({ path, text });

describe('the project', () => {
  test('imports run downwards only', () => {
    expect(sources.flatMap(upwardImports)).toEqual([]);
  });

  test('server code reaches the outside world only through its host', () => {
    expect(sources.flatMap((source) => hostBypasses(source))).toEqual([]);
  });

  test.each(HOST_EXEMPTIONS)('an exemption from that rule is still needed: $reason', ({ path, uses = [''] }) => {
    const found = sources.filter((source) => path.test(source.path)).flatMap((source) => hostBypasses(source, []));
    expect(uses.filter((use) => !found.some((line) => line.endsWith(use)))).toEqual([]);
  });

  test('no banned constructs, such as any and barrels', () => {
    expect(sources.flatMap(banned)).toEqual([]);
  });

  test('dispatcher, executor, connection, outbox and command context name no feature', () => {
    const hottest = /^src\/(engine|server\/net)\/(\w+\/)*(dispatcher|executor|connection|outbox|command-context)\.ts$/;
    const files = sources.filter(({ path }) => hottest.test(path));
    expect(files).toHaveLength(5);
    for (const file of files)
      expect(withoutComments(file).match(/raft|cluster|replica|master|migrat|http/gi), file.path).toBeNull();
  });

  test('commands and features use the budget of their context, and create none of their own', () => {
    // The HTTP feature is exempt: it must limit the size of requests before they become commands.
    const handlers = sources.filter(({ path }) => /^src\/(commands|features\/(?!http\/))/.test(path));
    const making = handlers.filter(({ text }) =>
      /heap-budget\.ts|new Budget\(|\.newBudget\(|\.openBudget|budget\.endStep\(/.test(text),
    );
    expect(making.map(({ path }) => path)).toEqual([]);
  });

  test('the number of module variables does not grow', () => {
    // A module variable may be a lazy cache, a scratch buffer or per-thread state. Arguments and results belong in
    // parameters, return values, or fields of the object that owns them.
    const product = sources.filter(({ path }) => /^(src|native-free-shm|workers)\//.test(path));
    expect(product.flatMap(({ text }) => text.match(/^(export )?let /gm) ?? []).length).toBeLessThanOrEqual(66);
  });

  test('files have valid names and are not too long', () => {
    expect(sources.flatMap(misshapen)).toEqual([]);
  });

  test('the command API has no import cycle, except between a session and the interfaces of its services', () => {
    const api = sources.filter(({ path }) => path.startsWith('src/engine/api/'));
    const names = ['placement', 'read-view', 'server-control', 'session', 'user-keeper', 'waiting'];
    expect(filesInCircles(api).sort()).toEqual(names.map((name) => `src/engine/api/session/${name}.ts`));
  });

  test('the dispatch has no import cycle, tests no name of a command, and only its router changes a route', () => {
    const dispatch = sources.filter(({ path }) => path.startsWith('src/engine/dispatch/'));
    const pathsWith = (pattern: RegExp, all = dispatch) =>
      all.filter(({ text }) => pattern.test(text)).map(({ path }) => path);
    expect(filesInCircles(dispatch)).toEqual([]);
    expect(pathsWith(/(fullName|spec\.name) [!=]==/)).toEqual([]);
    const product = sources.filter(({ path }) => path.startsWith('src/'));
    expect(pathsWith(/ as ShardList\b/, product)).toEqual(['src/engine/dispatch/admit/shard-router.ts']);
    expect(pathsWith(/\bctx\.publish\(/, product)).toEqual(['src/engine/dispatch/run/executor.ts']);
  });

  test('a directory has at most 30 sources', () => {
    expect(crowdedDirectories(sources)).toEqual([]);
  });

  test('comments wrap at the same column as code', () => {
    expect(sources.flatMap(longComments)).toEqual([]);
  });

  test('exported functions and classes have a comment', () => {
    expect(sources.flatMap(undocumented)).toEqual([]);
  });

  test('only the engine assigns the fields of an operation, other than the result of a lookup', () => {
    const assignment = /\bctx\.(?!ks\b|entry\b)\w+(\+\+|--| [|+?-]*= )/;
    const outside = sources.filter(({ path }) => /^src\/(?!engine\/|lua\/)/.test(path));
    expect(outside.length).toBeGreaterThan(500);
    expect(outside.filter(({ text }) => assignment.test(text)).map(({ path }) => path)).toEqual([]);
  });

  test('comments cite rules that docs/internals/rules.md has', () => {
    const names = ruleNames(readFileSync(join(PROJECT_DIRECTORY, 'docs/internals/rules.md'), 'utf8'));
    const cited = sources.filter(({ path }) => !path.startsWith('test/tidy/'));
    expect(cited.flatMap((source) => unknownRules(source, names))).toEqual([]);
  });

  test('unit tests that start programs have a process of their own (PARTS in vitest.config.ts)', () => {
    const sharing = sources.filter(({ path }) => /^test\/unit\/.*\.test\.ts$/.test(path));
    const starting = sharing.filter(({ text }) => /node:child_process|\/(run-program|server-process)\.ts/.test(text));
    expect(starting.length).toBeGreaterThan(0);
    expect(starting.filter(({ path }) => !/stock|closed-servers|embedded-server/.test(path))).toEqual([]);
  });

  test('there are no unexpected top-level directories', () => {
    const directories = readdirSync(PROJECT_DIRECTORY, { withFileTypes: true })
      .filter((entry) => entry.isDirectory() && !entry.name.startsWith('.'))
      .map((entry) => entry.name);
    expect(directories.filter((name) => !MADE_BY_USE.includes(name)).sort()).toEqual(
      [...CODE_DIRECTORIES, 'bin', 'deploy', 'docs'].sort(),
    );
  });
});

describe('the checks detect', () => {
  test.each([
    ['native-free-shm/a.ts', "import { b } from '../src/resp/b.ts';"],
    ['src/resp/a.ts', "import type { B } from '../commands/b.ts';"],
    ['src/engine/api/a.ts', "import { B } from '../dispatch/b.ts';"],
    ['src/engine/api/records/a.ts', "import type { B } from '../command-context.ts';"],
    ['src/server/main/a.ts', "await import('../../features/raft/b.ts');"],
    ['src/storage/keyspace/a.ts', "import {\n  b,\n} from '../../commands/b.ts';"],
    ['src/resp/a.ts', "import { b } from '../../test/b.ts';"],
    ['src/attic/a.ts', ''],
  ])('%s importing upwards', (path, text) => {
    expect(upwardImports(code(path, text))).toHaveLength(1);
  });

  test.each([
    ['src/storage/keyspace/a.ts', 'const now = Date.now();'],
    ['native-free-shm/a.ts', 'Math.random()'],
    ['src/engine/dispatch/a.ts', 'setTimeout(run, 5)'],
    ['src/storage/journal/a.ts', "import fs from 'node:fs';"],
    ['src/server/main/a.ts', "import { type Clock, systemClock } from '../../env/clock.ts';"],
    ['src/server/main/a.ts', "import { OPEN, systemFiles } from '../../env/files.ts';"],
    ['src/server/main/shutdown.ts', 'process.pid + process.ppid'],
    ['src/features/raft/a.ts', "import { connect, isIP } from 'node:net';"],
    ['src/features/raft/a.ts', 'Atomics.wait(words, 0, 0); host.setImmediate(run);'],
  ])('a bypass of the host in %s: %s', (path, text) => {
    expect(hostBypasses(code(path, text))).toHaveLength(1);
  });

  test.each([
    ['test/unit/a.test.ts', 'await new Promise((r) => setTimeout(r, 100));'],
    ['test/unit/a.test.ts', "test('a', { timeout: 10_000 }, run);"],
    ['test/unit/a.test.ts', "test('a', () => {\n}, 5000);"],
    ['test/unit/a.test.ts', "await within('a', closed, 500);"],
    ['src/server/net/a.ts', 'function f(x: any) {}'],
    ['src/server/net/a.ts', 'const x = y as any;'],
    ['src/server/net/a.ts', 'server._listen2(path);'],
    ['src/tools/tune/a.ts', 'const { _handle: handle } = socket;'],
    ['src/features/raft/a.ts', "socket.on('_tlsError', close);"],
    ['src/env/a.ts', "process.binding('tcp_wrap');"],
    ['src/storage/types/a.ts', 'const segment = handle >>> 26;'],
    ['src/env/a.ts', 'if (!fs.existsSync(path)) create(path);'],
    ['src/resp/a.ts', 'f({ ...{ a, b }, c });'],
    ['src/resp/a.ts', "export * from './b.ts';"],
    ['src/resp/a.ts', 'const tick = /`/; const x = y as any; const other = /`/;'],
    ['src/resp/a.ts', `const text = \`the value \${y as any}\`;`],
  ])('a banned construct in %s: %s', (path, text) => {
    expect(banned(code(path, text))).toHaveLength(1);
  });

  test('citations of rules that do not exist', () => {
    const names = ruleNames('### Wait without latches\n');
    const text = '// rule "wait without latches", rule "wait and see", (R3)';
    expect(unknownRules(code('src/server/net/a.ts', text), names)).toEqual([
      'src/server/net/a.ts: wait and see',
      'src/server/net/a.ts: (R3',
    ]);
  });

  test('no banned construct in text that is only a comment or a string', () => {
    expect(banned(code('src/resp/a.ts', "// never x as any\n/* nor y as any */ f(any(1), 'z as any');"))).toEqual([]);
  });

  test('long comments, missing comments, and crowded directories', () => {
    expect(longComments(code('src/a.ts', `f();\n// ${'word '.repeat(30)}`))).toEqual(['src/a.ts:2']);
    const text = '/** Is known. */\nexport class A {}\n\nexport function* b(): Steps {}';
    expect(undocumented(code('src/a.ts', text))).toEqual(['src/a.ts: b']);
    expect(crowdedDirectories(Array(31).fill(code('src/resp/a.ts', '')))).toEqual(['src/resp']);
  });

  test('bad file names and long files', () => {
    expect(misshapen(code('src/resp/utils.ts', ''))).toHaveLength(1);
    expect(misshapen(code('src/resp/ReplyWriter.ts', ''))).toHaveLength(1);
    expect(misshapen(code('src/resp/long.ts', '\n'.repeat(800)))).toHaveLength(1);
  });
});
