/** Converts locations in stack traces to locations in the sources, because the server may run from a bundle (build.ts). */
import { readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { fileURLToPath } from 'node:url';
import { isError } from '../../env/thrown.ts';

/** The end of a line of a stack: `file:///…/dist/src/server/core-x.js:12:34` or `/…/skein.cjs:1:23`, perhaps followed by a bracket. */
const LOCATION = /((?:file:\/\/|\/)[^\s()]+?\.c?js):(\d+):(\d+)(?=\)?$)/gm;

/** Returns the text of an error for the log, with its stack. */
export function stackOf(error: unknown): string {
  return isError(error) ? withSourceLocations(error.stack ?? error.message) : String(error);
}

/**
 * Replaces locations in files that have a source map with ones like `src/server/main/acceptor.ts:56:7`. Reads the maps only when called.
 * With Node's own support, every thread would read all of them at every start.
 */
function withSourceLocations(stack: string): string {
  const maps = new Map<string, SourceMap | null>();
  return stack.replace(LOCATION, (location, url: string, line: string, column: string) => {
    if (!maps.has(url)) maps.set(url, mapOf(url));
    const origin = maps.get(url)?.findOrigin(Number(line), Number(column));
    if (origin === undefined || !('fileName' in origin)) return location;
    return `${origin.fileName.replace(/^(\.\.\/)+/, '')}:${origin.lineNumber}:${origin.columnNumber}`;
  });
}

function mapOf(url: string): SourceMap | null {
  try {
    return new SourceMap(JSON.parse(readFileSync(`${url.startsWith('file:') ? fileURLToPath(url) : url}.map`, 'utf8')));
  } catch {
    // A source file, or a file of a package, has no map.
    return null;
  }
}
