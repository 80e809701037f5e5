import { mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { systemFileSystem } from '../../../../src/env/file-system.ts';
import { systemFiles } from '../../../../src/env/files.ts';
import { readUsers, UsersFile } from '../../../../src/features/raft/users/users-file.ts';

function newFile() {
  const directory = mkdtempSync(`${tmpdir()}/skein-users-`);
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const temporary = `${directory}/temp-users`;
  const warnings: string[] = [];
  const file = new UsersFile({
    files: systemFileSystem,
    directory,
    releaseReserve: async () => rmSync(temporary),
    warn: (text) => warnings.push(text),
  });
  return {
    file,
    directory,
    temporary,
    warnings,
    store: (revision: number) => file.store({ users: { revision, lines: [] }, configured: [] }),
    revision: () => readUsers(systemFiles, directory)?.users.revision,
  };
}

test('the newest revision of the users is stored, in a file with mode 0600', async () => {
  const { file, directory, store, revision } = newFile();
  for (const number of [1, 2, 3]) store(number);
  await file.flush();
  expect(revision()).toBe(3);
  // Windows has no POSIX file modes.
  if (process.platform !== 'win32') expect(statSync(`${directory}/users`).mode & 0o777).toBe(0o600);
});

test('a failed write is logged once, and repeated later', async () => {
  const { file, temporary, warnings, store, revision } = newFile();
  mkdirSync(temporary);
  store(1);
  await file.flush();
  await file.flush();
  expect([revision(), warnings]).toEqual([undefined, [expect.stringContaining('EISDIR')]]);
  rmSync(temporary, { recursive: true });
  await file.flush();
  expect(revision()).toBe(1);
});

test.runIf(process.platform === 'linux')('on ENOSPC the disk reserve is released and the write retried', async () => {
  const { file, temporary, warnings, store, revision } = newFile();
  symlinkSync('/dev/full', temporary);
  store(1);
  await file.flush();
  expect([revision(), warnings]).toEqual([1, []]);
});
