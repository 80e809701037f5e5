/**
 * Re-executes the process under the same pid, to apply environment variables that are read only at process start
 * (src/main.ts).
 */

/**
 * Replaces this process with execve. If that fails, as under an emulator, prints a warning and returns; the server also
 * works without it.
 */
export function reExec(path: string, args: readonly string[], env: NodeJS.ProcessEnv): void {
  try {
    process.execve!(path, args, env);
  } catch (error) {
    process.stderr.write(
      `Skein could not re-execute itself and continues without its startup tuning: ${(error as Error).message}\n`,
    );
  }
}
