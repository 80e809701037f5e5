/**
 * The output and prompts of `skein migrate`. The report goes to standard output; progress is shown only on a terminal.
 */
import { createInterface } from 'node:readline/promises';
import { showProgress } from '../tune/tune-screen.ts';

const BAR_WIDTH = 30;

/** Clears the line of progress, and prints a line on standard output. */
export function say(text: string): void {
  showProgress('');
  process.stdout.write(`${text}\n`);
}

/** Returns a text such as "1,200 keys". `unit` is the plural, which loses its last `s` for 1. */
export function counted(count: number, unit: string): string {
  return `${count.toLocaleString('en-US')} ${count === 1 ? unit.replace(/s$/, '') : unit}`;
}

/** Shows a progress bar, or only the count if `total` is 0. */
export function showBar(title: string, done: number, total: number, unit: string): void {
  if (!process.stderr.isTTY) return;
  const share = Math.min(done / total, 1);
  const bar = `[${'#'.repeat(total > 0 ? share * BAR_WIDTH : 0).padEnd(BAR_WIDTH, '.')}] ${Math.floor(share * 100)}% `;
  showProgress(`${title} ${total > 0 ? bar : ''}${counted(done, unit)}`);
}

/** Asks a yes/no question. Returns false if there is no terminal, or at the end of input. */
export async function isConfirmed(question: string): Promise<boolean> {
  if (!process.stdin.isTTY || !process.stdout.isTTY) return false;
  const lines = createInterface({ input: process.stdin, output: process.stdout });
  const closed = new Promise<string>((resolve) => lines.once('close', () => resolve('')));
  const answer = await Promise.race([closed, lines.question(`${question} [y/N] `).catch(() => '')]);
  lines.close();
  return /^y(es)?$/i.test(answer.trim());
}
