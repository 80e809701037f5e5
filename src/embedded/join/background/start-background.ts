/**
 * Starts the background process of a directory (background-owner.ts). The two processes exchange lines of JSON on
 * descriptor 3, until the server runs:
 *
 *   starter, holding the ownership lock    background process
 *                                     ◄──  loaded
 *   releases the lock, sends start    ──►  acquires the lock, or exits if another process was faster
 *                                     ◄──  log lines, and then started or failed
 *
 * The lock is held so long that several processes which open a directory together start only one server.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type net from 'node:net';
import { parse } from 'node:path';
import type { FileLock } from '../../../env/file-lock.ts';
import { processEntry } from '../../../env/new-thread.ts';
import { type ErrorCode, skeinError } from '../../errors.ts';
import { lineOf, nextMessage } from '../ipc-messages.ts';
import type { Inheritance } from '../next-owner.ts';

export interface BackgroundStart {
  readonly kind: 'start';
  readonly inheritance: Inheritance;
  readonly idleTimeoutMs: number;
}

export type FromBackground =
  { kind: 'loaded' | 'started' } | { kind: 'log'; line: string } | { kind: 'failed'; code: ErrorCode; text: string };

/**
 * A process in between, which exits at once. The server is then no descendant of the application, whose whole process
 * tree PM2 and others signal at a restart. The server's argument only makes room for its process title.
 */
const LAUNCHER = `require('node:child_process')
  .spawn(process.execPath, process.argv.slice(1), { detached: true, windowsHide: true, stdio: [0, 1, 2, 3, 4] })
  .unref()`;
const MAX_ERROR_OUTPUT = 2000;

/**
 * Releases `lock`, and resolves when the directory's data is loaded or another process has become the owner. Rejects
 * like createServer.
 */
export async function startBackground(
  start: BackgroundStart,
  lock: FileLock,
  log: ((line: string) => void) | undefined,
): Promise<void> {
  const { dir } = start.inheritance.location;
  const { args, code } = processEntry('owner');
  let launcher: ReturnType<typeof spawn>;
  let message: FromBackground | null;
  let errorOutput = '';
  try {
    launcher = spawn(process.execPath, ['-e', LAUNCHER, '--', ...args, dir], {
      // The application's working directory may be replaced by a deployment, and its preloads are not for the server.
      cwd: parse(dir).root,
      env: { ...process.env, NODE_OPTIONS: '', ELECTRON_RUN_AS_NODE: '1' },
      stdio: ['ignore', 'ignore', 'pipe', 'pipe', 'pipe'],
      detached: true,
      windowsHide: true,
    });
    await once(launcher, 'spawn');
    // A failed write means that the process has exited, which the end of its messages shows.
    for (const pipe of launcher.stdio) pipe?.on('error', () => {});
    launcher.stderr!.on('data', (bytes) => (errorOutput = (errorOutput + bytes).slice(-MAX_ERROR_OUTPUT)));
    (launcher.stdio[4] as net.Socket).end(code ?? '');
    message = await nextMessage<FromBackground>(launcher.stdio[3] as net.Socket);
  } finally {
    lock.release();
  }
  const pipe = launcher.stdio[3] as net.Socket;
  pipe.write(lineOf(start));
  for (; message?.kind === 'loaded' || message?.kind === 'log'; message = await nextMessage<FromBackground>(pipe))
    if (message.kind === 'log') log?.(message.line);
  if (message === null && !launcher.stderr!.closed) await once(launcher.stderr!, 'close');
  for (const one of launcher.stdio) one?.destroy();
  if (message?.kind === 'failed') throw skeinError(message.code, message.text);
  if (message === null) throw new BackgroundExit(`The background process of ${dir} exited. ${errorOutput}`.trim());
}

/** The background process has ended before it could answer, for example because it was killed while loading. */
export class BackgroundExit extends Error {}
