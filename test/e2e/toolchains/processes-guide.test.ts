/**
 * Runs the recipes of docs/guide/processes.md against the packed package. The first directory in a code block's file
 * name identifies its recipe.
 */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { builtLibrary } from '../../support/built-library.ts';
import { describeWith } from '../../support/describe-with.ts';
import { freePort } from '../../support/free-port.ts';
import { installPackage } from '../../support/packed-package.ts';
import { PROJECT_DIRECTORY, REFERENCES } from '../../support/server-command.ts';
import { pauseFor } from '../../support/wait-until.ts';
import { pm2In } from './pm2.ts';

const TOOLS = join(REFERENCES, 'toolchains');
const NEXT = join(TOOLS, 'node_modules/.bin/next');
const guide = readFileSync(join(PROJECT_DIRECTORY, 'docs/guide/processes.md'), 'utf8');

/** Returns a new project in `parent` that has the package and the files of these recipes. */
async function projectWith(parent: string, ...recipes: string[]): Promise<string> {
  const project = realpathSync(mkdtempSync(join(parent, 'skein-recipe-')));
  onTestFinished(() => rmSync(project, { recursive: true, force: true }));
  await installPackage(project);
  for (const [, recipe, name, code] of guide.matchAll(/^```js (\w+)\/(\S+)\n([\s\S]*?)^```$/gm))
    if (recipes.includes(recipe)) write(join(project, name), code);
  return project;
}

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

async function node(cwd: string, args: string[], env: Record<string, string> = {}): Promise<string> {
  const options = { cwd, env: { ...process.env, NO_COLOR: '1', ...env }, timeout: 220_000 };
  return (await promisify(execFile)(process.execPath, args, options)).stdout;
}

test('the workers of PM2 count every request through a reload, and a script joins them', async () => {
  const project = await projectWith(tmpdir(), 'pm2', 'script');
  const port = await freePort();
  const pm2 = pm2In(project, port);
  onTestFinished(async () => void (await pm2('kill')));
  await pm2('start', 'ecosystem.config.cjs');
  let visits = 0;
  const visit = async (): Promise<void> => {
    const response = await fetch(`http://127.0.0.1:${port}/`, { headers: { connection: 'close' } });
    expect(await response.text()).toBe(String(++visits));
  };
  await visit();
  expect(await node(project, ['visits.mjs'])).toBe(`${++visits}\n`);
  let isReloading = true;
  const reload = pm2('reload', 'all').finally(() => (isReloading = false));
  for (; isReloading; await pauseFor(10)) await visit();
  await reload;
  await visit();
});

describeWith([NEXT], 'Next.js', () => {
  test('builds 60 static pages that read db in several processes', async () => {
    // Create the project inside TOOLS, where Next.js is installed, because Next.js does not follow symlinks out of its
    // root directory.
    const project = await projectWith(TOOLS, 'next');
    const ids = Array.from({ length: 60 }, (_, i) => `p${i}`);
    const server = await (await builtLibrary()).createServer({ dir: join(project, 'data') });
    for (const id of ids)
      server.db
        .multi()
        .sadd('posts', id)
        .hset(`post:${id}`, { title: `Title of ${id}` })
        .exec();
    await server.close();
    const config = { turbopack: { root: TOOLS }, experimental: { cpus: 4, staticGenerationMinPagesPerWorker: 10 } };
    write(join(project, 'next.config.mjs'), `export default ${JSON.stringify(config)};`);
    write(
      join(project, 'app/layout.js'),
      `import { db } from '../lib/db.js';
       export default ({ children }) => <html lang={String(db.sadd('processes', process.pid))}><body>{children}</body></html>;`,
    );
    await node(project, [NEXT, 'build'], { NEXT_TELEMETRY_DISABLED: '1' });
    const pageOf = (id: string): string => join(project, `.next/server/app/${id}.html`);
    expect(ids.filter((id) => !existsSync(pageOf(id)))).toEqual([]);
    for (const id of ids) expect(readFileSync(pageOf(id), 'utf8')).toContain(`<h1>Title of ${id}</h1>`);
    await using after = await (await builtLibrary()).createServer({ dir: join(project, 'data') });
    expect(after.db.scard('processes')).toBeGreaterThan(1);
  });
});
