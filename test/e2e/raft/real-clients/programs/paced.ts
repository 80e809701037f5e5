/** The loop of the Node.js programs. ../client-run.ts describes their output. */
import { pauseFor } from '../../../../support/wait-until.ts';

export const [NAME, HOST] = process.argv.slice(2);

export function logError(error: unknown): void {
  console.log(`error: ${error}`);
}

/** Calls `operation` with 1, 2, 3, … and prints each result. Exits when the standard input is closed. */
export async function repeat(operation: (number: number) => Promise<unknown>): Promise<never> {
  process.stdin.resume();
  for (let number = 1; !process.stdin.readableEnded; number++) {
    await operation(number).then((result) => console.log(`acknowledged ${result}`), logError);
    await pauseFor(20);
  }
  process.exit();
}
