/**
 * Tests the Lua scripts of npm packages. Each client calls all its scripts once on Redis while the commands are
 * recorded. The recording is then replayed on Redis and on the server under test, and all replies and data must match.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { STOCK, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { useBull } from './bull-scripts.ts';
import { useBullmq } from './bullmq-scripts.ts';
import { CommandRecorder, type RecordedCommand } from './command-recorder.ts';
import { replay } from './command-replay.ts';
import { useBeeQueue, useRateLimiter, useRedlock, useUpstash } from './small-package-scripts.ts';

const require = createRequire(import.meta.url);

interface Package {
  readonly name: string;
  readonly use: (port: number) => Promise<void>;
  /** The source code of the package's scripts, or the number of scripts if the package does not expose their source. */
  readonly scripts: readonly string[] | number;
}

function exported(path: string): string[] {
  const scripts: Record<string, { content?: string }> = require(path);
  return Object.values(scripts).flatMap(({ content }) => content ?? []);
}

function luaFiles(directory: string): string[] {
  const names = readdirSync(directory).filter((name) => name.endsWith('.lua'));
  return names.map((name) => readFileSync(join(directory, name), 'utf8'));
}

const PACKAGES: readonly Package[] = [
  { name: 'bullmq', use: useBullmq, scripts: exported(join(dirname(require.resolve('bullmq')), 'scripts/index.js')) },
  {
    name: 'bull',
    use: (port) => useBull(port, require('bull/lib/scripts.js')),
    scripts: exported('bull/lib/scripts/index.js'),
  },
  { name: 'bee-queue', use: useBeeQueue, scripts: luaFiles(dirname(require.resolve('bee-queue/lib/lua/index.js'))) },
  { name: 'redlock', use: useRedlock, scripts: 3 },
  { name: 'rate-limiter-flexible', use: useRateLimiter, scripts: 1 },
  { name: '@upstash/ratelimit', use: useUpstash, scripts: 13 },
];

const shaOf = (script: string | Buffer) => createHash('sha1').update(script).digest('hex');

/** Returns the SHAs of the scripts that ran. */
function called(recorded: readonly RecordedCommand[]): Set<string> {
  const [known, wanted] = [new Set<string>(), new Set<string>()];
  for (const { command } of recorded) {
    const [name, second, third] = command as Buffer[];
    if (/^eval$/i.test(String(name))) for (const shas of [known, wanted]) shas.add(shaOf(second));
    else if (/^evalsha$/i.test(String(name))) wanted.add(String(second));
    else if (/^script load$/i.test(`${name} ${second}`)) known.add(shaOf(third));
  }
  return known.intersection(wanted);
}

describeWith(['redis-server'], 'scripts of packages', () => {
  const servers = new ServerGroup();
  afterEach(() => servers.removeAll());

  test.each(PACKAGES)('$name runs its scripts, and their replies match those of Redis', async ({ use, scripts }) => {
    const recorder = await CommandRecorder.start((await servers.start({ command: STOCK })).port);
    await use(recorder.port);
    recorder.close();
    const ran = called(recorder.commands);
    if (typeof scripts === 'number') expect(ran.size).toBe(scripts);
    else expect(scripts.filter((script) => !ran.has(shaOf(script)))).toEqual([]);

    const stock = await servers.start({ command: STOCK });
    const tested = await servers.start({ command: serverUnderTest(), skeinOptions: { workers: 2, shards: 2 } });
    expect(await replay(recorder.commands, stock, tested)).toEqual([]);
  });
});
