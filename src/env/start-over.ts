/** A new start under the same process id, for what must be in the environment from the beginning (src/main.ts). */
import { accessSync, constants } from 'node:fs';

/** Replaces this process. Returns if the system refuses, as under an emulator: the server works without it, too. */
export function startOver(path: string, args: readonly string[], env: NodeJS.ProcessEnv): void {
  try {
    // Node.js 22 and 24 abort if the call fails, so they are spared what can be foreseen.
    accessSync(path, constants.X_OK);
    process.execve!(path, args, env);
  } catch (error) {
    process.stderr.write(`Skein goes on without starting over: ${(error as Error).message}\n`);
  }
}
