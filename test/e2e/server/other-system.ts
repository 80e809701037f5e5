/**
 * Preloaded with `--import`, this makes the process report the platform OTHER_SYSTEM and removes Linux-only features.
 * It tests the code paths that the server takes on that platform, but not the platform's own system calls.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

Object.defineProperty(process, 'platform', { value: process.env['OTHER_SYSTEM'] });
Object.defineProperty(process, 'execve', { value: undefined });

const without =
  <A extends unknown[], R>(read: (path: fs.PathLike, ...rest: A) => R) =>
  (path: fs.PathLike, ...rest: A): R => {
    if (/^\/(proc|sys)\//.test(String(path)))
      throw Object.assign(new Error(`ENOENT: ${path}`), { code: 'ENOENT', syscall: 'open' });
    return read(path, ...rest);
  };
Object.assign(fs, { readFileSync: without(fs.readFileSync), readdirSync: without(fs.readdirSync) });
syncBuiltinESMExports();
