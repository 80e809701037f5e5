/**
 * Loaded before the server (`--import`): the process believes that it runs on the system OTHER_SYSTEM, and lacks what only Linux has. This
 * shows which paths the server takes there. It cannot show how that system's own calls behave.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

Object.defineProperty(process, 'platform', { value: process.env['OTHER_SYSTEM'] });
Object.defineProperty(process, 'execve', { value: undefined });

const without =
  <A extends unknown[], R>(read: (path: fs.PathLike, ...rest: A) => R) =>
  (path: fs.PathLike, ...rest: A): R => {
    if (/^\/(proc|sys)\//.test(String(path))) throw Object.assign(new Error(`ENOENT: ${path}`), { code: 'ENOENT' });
    return read(path, ...rest);
  };
Object.assign(fs, { readFileSync: without(fs.readFileSync), readdirSync: without(fs.readdirSync) });
syncBuiltinESMExports();
