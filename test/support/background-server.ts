/** Finds and stops the background server of a directory, which is no child of the test. */
import { readFileSync } from 'node:fs';
import { connectToDirectory, DirectoryError } from '../../src/embedded/join/tool-connection.ts';
import { waitUntil } from './wait-until.ts';

/** Returns the pid of the server that runs on `dir`, or null if none does. Waits while it is loading. */
export async function serverPidOf(dir: string): Promise<number | null> {
  let pid: number | null = null;
  await waitUntil(`the server of ${dir} to answer`, async () => {
    try {
      const replies = await (await connectToDirectory(dir)).end('INFO server\r\n').toArray();
      pid = Number(/process_id:(\d+)/.exec(replies.join(''))?.[1] ?? 0);
      return pid !== 0;
    } catch (error) {
      if (!(error instanceof DirectoryError)) throw error;
      pid = null;
      return error.reason === 'no server';
    }
  });
  return pid;
}

/** Returns true if a process runs. A zombie does not, although a container's first process may never reap it. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return process.platform !== 'linux' || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'latin1'));
  } catch {
    return false;
  }
}

/** Stops the server cleanly, if there is one. No process may have joined it, because that would start it again. */
export async function stopBackgroundServer(dir: string): Promise<void> {
  const pid = await serverPidOf(dir);
  if (pid === null) return;
  if (isAlive(pid)) process.kill(pid, 'SIGTERM');
  await waitUntil('the background server to exit', () => !isAlive(pid));
}
