/** Writes log lines to a file, or to the host's output. */
import type { Host } from '../../env/host.ts';

/** Returns a function that appends a line to the file `path`, or prints it through the host if `path` is empty. */
export function logSink(path: string, host: Pick<Host, 'print' | 'files'>): (line: string) => void {
  return (line) => {
    try {
      if (path === '') host.print(line);
      else host.files.writeText(path, line, 'a');
    } catch {
      // Ignore write errors: the server keeps running without a log.
    }
  };
}
