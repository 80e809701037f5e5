/** Runs command-line programs from tests, as a user would. */
import { spawn } from 'node:child_process';
import { TIMEOUT_MS, within } from './wait-until.ts';

export interface Finished {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program to completion. Its output is decoded as latin1, one character per byte. */
export function run(
  program: string,
  args: readonly string[],
  input: Buffer | string = '',
  env: Readonly<Record<string, string>> = {},
): Promise<Finished> {
  const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'pipe'], env: { ...process.env, ...env } });
  const out: Buffer[] = [];
  const err: Buffer[] = [];
  child.stdout.on('data', (chunk: Buffer) => out.push(chunk));
  child.stderr.on('data', (chunk: Buffer) => err.push(chunk));
  child.stdin.on('error', () => {}); // The program may exit without reading its input.
  child.stdin.end(input);
  const finished = new Promise<Finished>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code) =>
      resolve({ code, stdout: Buffer.concat(out).toString('latin1'), stderr: Buffer.concat(err).toString('latin1') }),
    );
  });
  return within(`${program} ${args.join(' ')}`, finished, 2 * TIMEOUT_MS).finally(() => child.kill('SIGKILL'));
}
