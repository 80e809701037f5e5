/** Writes log lines to a file, or to the host's output. */
import type { Host } from '../../env/host.ts';

/**
 * Returns a function that appends a line to the file `path`, or prints it through the host if `path` is empty. It
 * throws if the line is lost.
 */
export function logSink(path: string, host: Pick<Host, 'print' | 'files'>): (line: string) => void {
  return path === '' ? (line) => host.print(line) : (line) => host.files.writeText(path, line, 'a');
}
