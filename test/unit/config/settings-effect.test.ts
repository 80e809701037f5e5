/** Checks that the `implemented` flag of each setting matches the source code. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { SETTINGS } from '../../../src/config/settings-table.ts';

const ROOT = new URL('../../../', import.meta.url);
/** These files are skipped because they define the settings and so name all of them. */
const TABLES = /config\/settings-(cluster|memory|network|own|persistence|process|replication|tls)\.ts$/;

/** The code mentions these settings but does not act on them. */
const ONLY_NAMED = ['daemonize'];

const code = ['src', 'workers']
  .flatMap((directory) =>
    readdirSync(new URL(directory, ROOT), { recursive: true }).map((name) => `${directory}/${name}`),
  )
  .filter((path) => path.endsWith('.ts') && !TABLES.test(path))
  .map((path) => readFileSync(new URL(path, ROOT), 'utf8'))
  .join('');

test('a setting is marked `implemented` where, and only where, something reads it', () => {
  const isNamed = (name: string | undefined): boolean => name !== undefined && code.includes(`'${name}'`);
  const read = SETTINGS.filter(({ name, alias }) => isNamed(name) || isNamed(alias));
  const wanted = SETTINGS.filter((row) => row.implemented).map((row) => row.name);
  expect(wanted.length).toBeGreaterThan(50);
  expect(read.map((row) => row.name).filter((name) => !ONLY_NAMED.includes(name))).toEqual(wanted);
});
