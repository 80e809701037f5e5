/** Runs the PM2 that is installed in this directory's node_modules. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

const PM2 = join(import.meta.dirname, 'node_modules/pm2/bin/pm2');

/**
 * Returns a function that runs PM2 commands in `project`. The commands use a private PM2 daemon, which the caller ends
 * with the command `kill`.
 */
export function pm2In(project: string, port: number): (...args: string[]) => Promise<unknown> {
  const env = {
    ...process.env,
    PORT: String(port),
    PM2_HOME: join(project, '.pm2'),
    // In its discrete mode PM2 does not ask the internet for a newer version.
    PM2_DISCRETE_MODE: 'true',
    PM2_DISABLE_VERSION_CHECK: 'true',
  };
  return (...args: string[]) =>
    promisify(execFile)(process.execPath, [PM2, ...args], { cwd: project, env, timeout: 220_000 });
}
