/**
 * Writes benchmark results into the repository: the pages in bench/results, their charts, and the measured tables in
 * the guides. Files are written only by a run without options on committed code. Other runs only print their results.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism, cpus, release, type } from 'node:os';
import { join } from 'node:path';
import { PROJECT_DIRECTORY } from '../../test/support/server-command.ts';
import { print } from './run-options.ts';

/**
 * Returns the short hash of HEAD, or null if the code has uncommitted changes. Changes to documents are ignored,
 * because the benchmarks modify them.
 */
function cleanCommit(): string | null {
  const git = (...args: string[]) => spawnSync('git', args, { cwd: PROJECT_DIRECTORY, encoding: 'utf8' });
  const isClean = git('diff', '--quiet', 'HEAD', '--', ':!*.md', ':!bench/results').status === 0;
  return isClean ? git('rev-parse', '--short=8', 'HEAD').stdout.trim() : null;
}

/** If this environment variable names a directory, every run writes its page there, and not into the repository. */
export const OUTPUT_VARIABLE = 'SKEIN_BENCH_OUTPUT';

const COMMIT = cleanCommit();
const WRITES = COMMIT !== null && process.argv.length <= 2;

/**
 * Returns the line that states the commit, date and machine of a measurement. test/tidy/result-pages.test.ts checks its
 * format.
 */
export function conditions(): string {
  const code = COMMIT === null ? 'Uncommitted code (results are not saved)' : `Commit ${COMMIT}`;
  const day = new Date().toISOString().slice(0, 10);
  const machine = `${availableParallelism()} cores (${cpus()[0].model}, ${type()} ${release().split('.', 2).join('.')})`;
  return `${code}, ${day}. Node.js ${process.versions.node} on ${machine}, shared by servers and clients.`;
}

function keep(path: string, text: string): void {
  if (WRITES) writeFileSync(join(PROJECT_DIRECTORY, path), text);
}

/** A page in bench/results. Its lines are printed as they are added, and written to the file by `save`. */
export class ResultPage {
  private readonly name: string;
  private readonly files = new Map<string, string>();
  private text = '';

  /** `name` is both the file name and the benchmark's name in `npm run bench`. */
  constructor(name: string, title: string) {
    this.name = name;
    const options = process.argv.slice(2).map((word) => (/^[\w.,=/-]+$/.test(word) ? word : `'${word}'`));
    this.add(`# ${title}`, '', conditions(), `Measured by \`npm run bench -- ${[name, ...options].join(' ')}\`.`);
  }

  add(...lines: string[]): void {
    print(...lines);
    this.text += `${lines.join('\n')}\n`;
  }

  addChart(file: string, description: string, svg: string): void {
    this.files.set(file, svg);
    this.add('', `![${description}](${file})`);
  }

  save(): void {
    const directory = process.env[OUTPUT_VARIABLE];
    for (const [file, text] of this.files.set(`${this.name}.md`, this.text)) {
      if (directory === undefined) keep(`bench/results/${file}`, text);
      else writeFileSync(join(directory, file), text);
    }
  }
}

/**
 * Inserts each text between `<!-- measured: its name -->` and `<!-- end -->` in a guide. Throws if a marker is missing.
 */
export function fillGuide(guide: string, texts: ReadonlyMap<string, string>): void {
  const path = `docs/guide/${guide}`;
  let document = readFileSync(join(PROJECT_DIRECTORY, path), 'utf8');
  for (const [name, text] of texts) {
    const place = new RegExp(`(?<=<!-- measured: ${name} -->\n).*?(?=<!-- end -->)`, 's');
    if (!place.test(document)) throw new Error(`${path} has no marker <!-- measured: ${name} -->`);
    document = document.replace(place, () => `${text}\n`);
  }
  keep(path, document);
}
