/**
 * Runs kill -9 at each phase of the takeover of a Redis server's files. The next start must load all the data, Redis's
 * files must be unchanged except for the guard line in their manifest, and no partial files may remain.
 */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { withoutGuardLine } from '../../../src/storage/files/redis-guard.ts';
import { digestOf, fill } from '../../compat/sample-values.ts';
import { describeWith } from '../../support/describe-with.ts';
import { type Plant, planted } from '../../support/planted-server.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { recordFaults } from './fault-tally.ts';

/** Setting CRASH_PASSAGES runs all phases. By default only every third phase runs. */
const EVERY_PHASE = process.env['CRASH_PASSAGES'] !== undefined;
const SHARDS = 3;
const DATA_SET = 'src/storage/files/data-set.ts';
const TAKEOVER = 'src/server/persistence/new-data-set.ts';

/** Returns source code that kills the process when it is executed for the `passage`-th time. */
const kill = (passage: number): string =>
  `{ if ((globalThis.passages = (globalThis.passages ?? 0) + 1) === ${passage}) process.kill(process.pid, "SIGKILL"); }`;

function at(file: string, text: string, passage = 1): Plant {
  return { file, text, replacement: `${kill(passage)} ${text}` };
}

const MOVES = 'for (const name of names) files.rename(';
const PHASES: [string, Plant][] = [
  ['everything is loaded, nothing written', at(TAKEOVER, 'const cut = await snapshots.cut(atCut, hidden);')],
  ['half a base is written', at('src/storage/files/rdb/rdb-output.ts', 'this.out.byte(RDB_OPCODE.eof);', 2)],
  ['bases are written', at(TAKEOVER, 'this.keys = written.keys;')],
  ['some increments are made', at(DATA_SET, 'if (starts !== null) created.push(', 2)],
  ['the data set is complete', at(DATA_SET, 'const aside = moveToFinalPath(')],
  ...[1, 2, SHARDS + 1].map((passage): [string, Plant] => [
    `the move into the directory, step ${passage}`,
    { file: DATA_SET, text: MOVES, replacement: `for (const name of names) (() => ${kill(passage)})(), files.rename(` },
  ]),
  ['all but the manifest is moved', at(DATA_SET, 'files.syncDirectory(directory);\n  files.rename(')],
  ['everything is moved', at(DATA_SET, 'return old.length > 0 ? aside : null;')],
];

/** Files with these names are meant to remain. */
const KEPT = /^(\.gitignore$|appendonly\.aof|shard-\d+$|skein\.manifest$|skein\.taken-over$)/;

describeWith(['redis-server'], 'a kill during the import of Redis files loses no data', () => {
  const servers = new ServerGroup();
  const home = mkdtempSync(join(tmpdir(), 'skein-takeover-'));
  let stock: ServerProcess;
  let digest = '';

  beforeAll(async () => {
    const options = { appendonly: 'yes', appendfsync: 'always', 'enable-debug-command': 'yes' };
    stock = await servers.start({ command: STOCK, options });
    await fill(stock);
    digest = await digestOf(stock);
    await stock.kill();
  });
  afterAll(async () => {
    await servers.removeAll();
    rmSync(home, { recursive: true, force: true });
  });

  const redisFiles = (directory: string): string[] =>
    readdirSync(join(directory, 'appendonlydir'))
      .filter((name) => name.startsWith('appendonly'))
      .map(
        (name) =>
          `${name} ${withoutGuardLine(readFileSync(join(directory, 'appendonlydir', name))).toString('latin1')}`,
      );

  test.each(EVERY_PHASE ? PHASES : PHASES.filter((_, i) => i % 3 === 1))('%s', async (_, plant) => {
    const directory = mkdtempSync(join(home, 'run-'));
    cpSync(join(stock.directory, 'appendonlydir'), join(directory, 'appendonlydir'), { recursive: true });
    const before = redisFiles(directory);
    const options = { appendonly: 'yes', 'enable-debug-command': 'yes' };
    const start: StartOptions = { command: SKEIN, directory, options, skeinOptions: { workers: 2, shards: SHARDS } };
    const victim = servers.add(await ServerProcess.spawn({ ...start, ...planted([plant]) }));
    expect((await victim.exit()).signal, victim.log()).toBe('SIGKILL');
    recordFaults('kills at a planted place');
    expect(redisFiles(directory)).toEqual(before);

    const server = await servers.start(start);
    expect(await digestOf(server)).toBe(digest);
    expect(redisFiles(directory)).toEqual(before);
    const names = readdirSync(join(directory, 'appendonlydir'));
    expect(names.filter((name) => !KEPT.test(name))).toEqual([]);
    expect(readdirSync(directory).filter((name) => name.endsWith('.making'))).toEqual([]);
    await server.kill();
  });
});
