/** Measures which lines of the server the seeds of a process have run, with V8's block coverage. */
import { readFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { stripTypeScriptTypes } from 'node:module';

/** By file: the lines with code, each true if it has run. */
export type LineCoverage = Record<string, Record<number, boolean>>;

const PROJECT = new URL('../../../', import.meta.url).href;

/** Must be called before the server is imported. Returns the function that takes the result. */
export async function startCoverage(): Promise<() => Promise<LineCoverage>> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  return async () => {
    const coverage: LineCoverage = {};
    for (const { url, functions } of (await session.post('Profiler.takePreciseCoverage')).result) {
      const path = url.slice(PROJECT.length);
      if (!url.startsWith(PROJECT) || !/^(src|native-free-shm)\//.test(path)) continue;
      // Stripping keeps all offsets.
      const source = stripTypeScriptTypes(readFileSync(new URL(url), 'utf8'));
      const hasRun = new Uint8Array(source.length);
      const ranges = functions.flatMap(({ ranges }) => ranges);
      ranges.sort((a, b) => b.endOffset - b.startOffset - (a.endOffset - a.startOffset));
      for (const { startOffset, endOffset, count } of ranges) hasRun.fill(Number(count > 0), startOffset, endOffset);
      const lines: Record<number, boolean> = (coverage[path] = {});
      let offset = 0;
      for (const [i, line] of source.split('\n').entries()) {
        const code = /^\s*(?=[^\s/*})\]])(?!import )/.exec(line);
        if (code !== null) lines[i + 1] = hasRun[offset + code[0].length] === 1;
        offset += line.length + 1;
      }
    }
    return coverage;
  };
}
