/**
 * Planted faults that produce records which cannot be applied, and a helper that runs `skein check` on the resulting
 * files.
 */
import { execFile } from 'node:child_process';
import { type Plant, planted } from '../../support/planted-server.ts';
import type { StartOptions } from '../../support/server-process.ts';

const EXECUTOR = 'src/engine/dispatch/run/executor.ts';
const STAGE = 'ctx.stageEffects(command, isPart);';

/** LPUSH is executed but not recorded, so replaying a later LSET on the same list fails with "no such key". */
export const LPUSH_NOT_RECORDED: Plant = {
  file: EXECUTOR,
  text: STAGE,
  replacement: `if (command.fullName === 'lpush') ctx.dirty = 0; ${STAGE}`,
};

/** Replaying an SADD record throws after the data has been modified. */
export const SADD_FAILS_HALFWAY: Plant = {
  file: EXECUTOR,
  text: STAGE,
  replacement: `if (ctx.origin.replaysRecords && command.fullName === 'sadd') throw new Error('planted'); ${STAGE}`,
};

/** Runs `skein check` with `input` as the answers to its questions. */
export function skeinCheck(
  args: readonly string[],
  input = '',
  { command, nodeOptions = [], env }: StartOptions = planted([]),
): Promise<{ status: number | null; text: string }> {
  return new Promise((resolve) => {
    const words = [...nodeOptions, ...command.args, 'check', ...args];
    const child = execFile(command.program, words, { env: { ...process.env, ...env } }, (_, stdout, stderr) =>
      resolve({ status: child.exitCode, text: stdout + stderr }),
    );
    // The program may exit without reading its input.
    child.stdin!.on('error', () => {}).end(input);
  });
}
