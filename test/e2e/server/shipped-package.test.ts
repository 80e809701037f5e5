/**
 * Builds the package with `npm pack` from a copy of the sources, unpacks it with only its declared dependencies, and
 * runs it. The README's commands are run both in that installation and in a copy of the project that simulates a fresh
 * clone.
 */
import { spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { SKEIN_VERSION } from '../../../src/config/version.ts';
import { sealed } from '../../support/module-payloads.ts';
import { copyProject, installPackage, type PackageJson, run } from '../../support/packed-package.ts';
import { PROJECT_DIRECTORY, type ServerCommand } from '../../support/server-command.ts';
import { freePort, ServerGroup, type StartOptions } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';
import { canIsolateNetwork, readmeProgram, runReadmeCommands } from './readme-commands.ts';

describeSkein('the package', () => {
  const servers = new ServerGroup();
  const home = realpathSync(mkdtempSync(join(tmpdir(), 'skein-package-')));
  const modules = join(home, 'node_modules');
  const installed = join(modules, 'skein-server');
  const project = join(home, 'project');
  let start: StartOptions;

  beforeAll(async () => {
    await installPackage(home);
    copyProject(project);
    const command: ServerCommand = {
      kind: 'skein',
      program: process.execPath,
      args: [join(installed, 'bin/skein.js')],
    };
    start = {
      command,
      options: { appendonly: 'yes', 'enable-debug-command': 'yes' },
      skeinOptions: { workers: 2, shards: 2 },
      startsOver: true,
    };
  });
  afterAll(async () => {
    await servers.removeAll();
    rmSync(home, { recursive: true, force: true });
  });

  test('contains only the expected files', () => {
    expect(readdirSync(installed).sort()).toEqual([
      'CHANGELOG.md',
      'LICENSE',
      'README.md',
      'SECURITY.md',
      'bench',
      'bin',
      'deploy',
      'dist',
      'docs',
      'package.json',
      'skein.conf',
    ]);
    expect(globSync(['**/*.map', '{bench,dist}/**/*.md', 'docs/internals'], { cwd: installed })).toEqual([]);
  });

  test('includes the licences of the libraries that it bundles', () => {
    const text = readFileSync(join(installed, 'dist/THIRD-PARTY-LICENSES.txt'), 'utf8');
    for (const name of ['@orama/stemmers', 'cborg', 'preact']) expect(text).toContain(`==== ${name} `);
    // The full Apache License must be included, because some libraries only refer to it.
    expect(text).toContain('TERMS AND CONDITIONS FOR USE, REPRODUCTION, AND DISTRIBUTION');
  });

  test('has every file that its documents link to or show', () => {
    const links = globSync('**/*.md', { cwd: installed }).flatMap((document) =>
      Array.from(
        readFileSync(join(installed, document), 'utf8').matchAll(/\]\(([\w./-]+)(?:#[^)]*)?\)/g),
        ([, path]) => ({
          document,
          path,
        }),
      ),
    );
    expect(links).toContainEqual({ document: 'README.md', path: 'bench/results/dashboard.webp' });
    expect(links.filter(({ document, path }) => !existsSync(join(installed, dirname(document), path)))).toEqual([]);
  });

  test.runIf(canIsolateNetwork()).each([
    ['where it is installed', home, false],
    ['in a clone', project, true],
  ])(
    'the commands of the README work %s',
    async (_, directory, isClone) => {
      const log = await runReadmeCommands(directory, join(home, 'scratch'), isClone);
      expect(log).toContain('Listening on 127.0.0.1:6379');
      expect(log).toContain(`Data directory: ${directory}/data\n`);
      expect(log).toContain('Durability: appendfsync everysec');
      expect(log).toContain('Durability: Raft');
      expect(log).toContain('Dashboard: http://127.0.0.1:8079/dashboard/');
      expect(log).toMatch(/^hello$/m);
    },
    20 * TIMEOUT_MS,
  );

  test('a clone builds the server again when a source has changed, and says why a build fails', () => {
    const changed = join(home, 'changed');
    copyProject(changed);
    const source = join(changed, 'src/config/version.ts');
    const version = () =>
      spawnSync(process.execPath, ['bin/skein.js', '--version'], { cwd: changed, encoding: 'utf8' });
    const [built, unbuilt] = [{ stderr: '' }, { stderr: expect.stringContaining('Building the server') }];
    expect(version()).toMatchObject({ stdout: expect.stringContaining(SKEIN_VERSION), ...built });
    const next = `${SKEIN_VERSION}-${basename(home)}`;
    writeFileSync(source, readFileSync(source, 'utf8').replace(`'${SKEIN_VERSION}'`, `'${next}'`));
    expect(version()).toMatchObject({ stdout: expect.stringContaining(next), ...unbuilt });
    expect(version()).toMatchObject({ stdout: expect.stringContaining(next), ...built });
    writeFileSync(source, 'export const = ;');
    expect(version()).toMatchObject({
      status: 1,
      stdout: '',
      stderr: expect.stringContaining('src/config/version.ts'),
    });
  });

  test('the program of the README works', () => {
    symlinkSync(join(PROJECT_DIRECTORY, 'node_modules/ioredis'), join(modules, 'ioredis'));
    run(process.execPath, ['--input-type=module', '--eval', readmeProgram()], home);
  });

  test('serves the dashboard without a bundler', async () => {
    const port = await freePort();
    await servers.start({ ...start, skeinOptions: { ...start.skeinOptions, 'http-port': port } });
    for (const name of ['', 'dashboard.js', 'dashboard.css', 'icon.svg']) {
      expect((await fetch(`http://127.0.0.1:${port}/dashboard/${name}`)).status).toBe(200);
    }
  });

  test.each(['24.24.0', '26.8.2'])('tells Node.js %s in one line which version it needs', (version) => {
    const old = `Object.defineProperty(process.versions, 'node', { value: '${version}' })`;
    const args = ['--import', `data:text/javascript,${old}`, ...start.command.args, '--version'];
    expect(spawnSync(process.execPath, args, { encoding: 'utf8' })).toMatchObject({
      status: 1,
      stderr: `Skein needs Node.js 26.9 or later; this is ${version}.\n`,
    });
  });

  test('has no install scripts', () => {
    const { scripts } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8')) as PackageJson;
    expect(Object.keys(scripts).filter((name) => /install/.test(name))).toEqual([]);
  });

  test("a clone's own `npm install` builds nothing", () => {
    run('npm', ['run', 'prepare'], project);
    expect(existsSync(join(project, 'dist'))).toBe(false);
  });

  test(
    'an installation from a git URL has the files of the tarball, and works',
    () => {
      const [repository, application] = [join(home, 'repository'), join(home, 'application')];
      copyProject(repository);
      cpSync(join(PROJECT_DIRECTORY, '.gitignore'), join(repository, '.gitignore'));
      run('git', ['init'], repository);
      run('git', ['add', '.'], repository);
      run('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.com', 'commit', '-m', 'test'], repository);
      mkdirSync(application);
      writeFileSync(join(application, 'package.json'), '{}');
      run('npm', ['install', '--prefer-offline', '--no-audit', `git+${pathToFileURL(repository)}`], application);
      const fromGit = join(application, 'node_modules/skein-server');
      // The names of chunks contain a hash, which depends on the path of the build.
      const filesOf = (cwd: string) =>
        globSync('**', { cwd })
          .map((path) => path.replace(/-[\w-]{8}(?=\.c?js$)/, ''))
          .sort();
      expect(filesOf(fromGit)).toEqual(filesOf(installed));
      run(process.execPath, [join(application, 'node_modules/.bin/skein'), '--version'], application);
      const program = "await (await (await import('skein-server')).createServer()).close()";
      run(process.execPath, ['--input-type=module', '--eval', program], application);
    },
    20 * TIMEOUT_MS,
  );

  test('runs scripts, snapshots, cli and check, and keeps its data across a restart', async () => {
    const server = await servers.start(start);
    const client = await server.connect();
    await client.must('SET', 'kept', 'yes');
    expect(await client.call('EVAL', "return redis.call('GET', KEYS[1])", 1, 'kept')).toBe('yes');
    await client.must('BGSAVE');
    await waitUntil('the snapshot', async () =>
      /rdb_bgsave_in_progress:0.*rdb_last_bgsave_status:ok.*rdb_saves:1/s.test(
        String(await client.call('INFO', 'persistence')),
      ),
    );
    run(process.execPath, [...start.command.args, 'cli', '-p', String(server.port), '-e', 'GET', 'kept'], home);
    await server.kill();
    const snapshot = join(server.directory, 'dump.rdb');
    run(process.execPath, [...start.command.args, 'check', snapshot], home);
    const again = servers.add(await server.restart());
    expect(await (await again.connect()).call('GET', 'kept')).toBe('yes');
  });

  test('finds the libraries that it loads at their first use', async () => {
    const client = await (await servers.start(start)).connect();
    await client.must('FT.CREATE', 'i', 'ON', 'JSON', 'LANGUAGE', 'german', 'SCHEMA', '$.a', 'TEXT');
    // This is {"a":"Katzen"} in CBOR.
    await client.must('RESTORE', 'k', 0, sealed('07 8145e25238df912c04 05 0a a1 6161 66 4b61747a656e 00'));
    expect(await client.must('FT.SEARCH', 'i', 'katze', 'NOCONTENT')).toEqual([1, 'k']);
  });

  test('includes the tuner and its load generator', () => {
    const fixed = '--workers 1 --shards 1 --compare-fsync none --keys 10 --clients 1 --seconds 1 --rounds 3';
    run(process.execPath, [...start.command.args, 'tune', ...fixed.split(' ')], home);
  });

  test('names the functions in the stack trace of a crash', async () => {
    const server = await servers.start(start);
    const client = await server.connect();
    client.call('DEBUG', 'PANIC').catch(() => {});
    expect(await server.exit()).toEqual({ code: 1, signal: null });
    const log = server.log();
    expect(log).toMatch(/------ STACK TRACE ------\n\s+at WorkerControl\.\w+ /);
    expect(log).toMatch(/at Dispatcher\.dispatchCommand /);
  });
});
