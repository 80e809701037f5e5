import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { privateCompileCache } from '../../../src/env/compile-cache.ts';

describe.runIf(process.platform !== 'win32')('the directory for compiled code', () => {
  let HOME: string;
  let cache: string;
  beforeEach(() => {
    HOME = realpathSync(mkdtempSync(join(tmpdir(), 'skein-home-')));
    cache = join(HOME, '.cache/skein');
  });
  afterEach(() => rmSync(HOME, { recursive: true }));

  test('is created for this user alone, and used again', () => {
    expect(privateCompileCache({ HOME })).toBe(cache);
    expect(statSync(cache).mode & 0o777).toBe(0o700);
    expect(privateCompileCache({ HOME })).toBe(cache);
    expect(privateCompileCache({ HOME: '/', XDG_CACHE_HOME: HOME })).toBe(join(HOME, 'skein'));
  });

  test('is not used unless HOME is an absolute path that exists', () => {
    for (const env of [{}, { HOME: '.' }, { HOME: join(HOME, 'none') }]) expect(privateCompileCache(env)).toBeNull();
    expect(existsSync(join(HOME, 'none'))).toBe(false);
  });

  test.each([
    ['.cache/skein', 0o1777],
    ['.cache/skein', 0o750],
    ['.cache', 0o770],
    ['.', 0o707],
  ])('is refused if %s is open to others (%#)', (path, mode) => {
    privateCompileCache({ HOME });
    chmodSync(join(HOME, path), mode);
    expect(privateCompileCache({ HOME })).toBeNull();
  });

  test('is refused if it is a link', () => {
    mkdirSync(join(HOME, '.cache'), 0o700);
    symlinkSync(HOME, cache);
    expect(privateCompileCache({ HOME })).toBeNull();
  });

  test('is refused if it belongs to another user', () => {
    privateCompileCache({ HOME });
    expect(privateCompileCache({ HOME }, process.geteuid!() + 1)).toBeNull();
  });

  test.runIf(process.geteuid?.() === 0)('is not created in the home of another user', () => {
    chownSync(HOME, 1000, 1000);
    expect(privateCompileCache({ HOME })).toBeNull();
    expect(existsSync(join(HOME, '.cache'))).toBe(false);
  });
});
