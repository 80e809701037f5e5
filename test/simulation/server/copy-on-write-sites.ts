/** The places in the source that announce a change of a block, so that a snapshot can preserve it. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { PROJECT_DIRECTORY } from '../../support/server-command.ts';

/** Lua's tables have a method of the same name. */
const SOURCES = '{native-free-shm,src/{commands,features,storage}}/**/*.ts';
const ANNOUNCEMENT = /\.willChange(Part)?\(/;

/** Only a load calls this function, and a load first ends all snapshots. */
const ONLY_IN_LOADS = /^ {2}prepareStep\(/;
const METHOD = /^ {2}\w.*\(/;

const nameOf = (path: string, line: number): string => `copy-on-write at ${path}:${line}`;

/** Returns the name of a site in `History.states`. */
export function copyOnWriteState(url: string, line: number): string {
  return nameOf(fileURLToPath(url).slice(join(PROJECT_DIRECTORY, '/').length), line);
}

/** Returns the names of all sites that can run during a snapshot. */
export function copyOnWriteStates(): string[] {
  return globSync(SOURCES, { cwd: PROJECT_DIRECTORY }).flatMap((path) => {
    const lines = readFileSync(join(PROJECT_DIRECTORY, path), 'utf8').split('\n');
    const methodAt = (i: number): string => lines.slice(0, i).findLast((text) => METHOD.test(text)) ?? '';
    return lines.flatMap((text, i) =>
      ANNOUNCEMENT.test(text) && !ONLY_IN_LOADS.test(methodAt(i)) ? nameOf(path, i + 1) : [],
    );
  });
}
