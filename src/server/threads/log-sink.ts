/** Writes the log to a file, or to where the host wants it. */
import { writeFileSync } from 'node:fs';
import type { Host } from '../../env/host.ts';

/** `path` empty: there is no file. */
export function logSink(path: string, host: Pick<Host, 'print'>): (line: string) => void {
  return (line) => {
    try {
      if (path === '') host.print(line);
      else writeFileSync(path, line, { flag: 'a' });
    } catch {
      // the server continues without a log
    }
  };
}
