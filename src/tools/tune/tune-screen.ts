/** The report goes to standard output. Progress is one line on standard error, and only on a terminal. */

const WIDTH = 100;

/** Replaces the progress line. An empty string erases it. */
export function showProgress(text: string): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${text}`);
}

function wrapped(line: string): string {
  const cut = line.lastIndexOf(' ', WIDTH);
  return line.length <= WIDTH || cut <= 0 ? line : `${line.slice(0, cut)}\n    ${wrapped(line.slice(cut + 1))}`;
}

/** Shows a title and its lines, or nothing if there are no lines. */
export function showLines(title: string, lines: readonly string[]): void {
  if (lines.length === 0) return;
  showProgress('');
  process.stdout.write(`${title}\n${lines.map((line) => `  ${line}\n`).join('')}\n`);
}

/** Works like `showLines`, but wraps each sentence. */
export function showSentences(title: string, sentences: readonly string[]): void {
  showLines(title, sentences.map(wrapped));
}
