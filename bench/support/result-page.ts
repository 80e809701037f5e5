/**
 * Writes benchmark results. Every run writes its complete page to a directory that git ignores. A run without options
 * on committed code also updates the repository: its section of bench/results/README.md, or the tables of a guide.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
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

/** If this environment variable names a directory, a run writes its page there, and leaves the repository unchanged. */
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

/** For each benchmark in bench/results/README.md, the sections that are published there after its introduction. */
const PUBLISHED: Readonly<Record<string, readonly string[]>> = {
  'first-look': ['Rates', 'The HTTP port'],
  cores: ['Throughput', 'Goals for writes', 'SET -P 128 by the number of cores'],
  applications: ['Summary'],
  speed: ['CPU per command'],
  sweep: ['Means'],
  latency: ['p99.9 in ms'],
  memory: ['Resident MB', 'Over time'],
  compression: [
    'Keys at the same maxmemory',
    'Keys per resident MB',
    'Rates',
    'After a restart and on a replica',
    'A backlog in a list',
  ],
  footprint: ['The standalone server'],
  restart: [],
  library: [],
  transactions: [],
  'joined-calls': [],
  reloads: [],
  'embedded-replica': ['One read per request'],
};

/** Returns the introduction and the published sections of a benchmark's page, with the headings one level lower. */
export function publishedPart(name: string, page: string): string {
  const [introduction, ...sections] = page.split(/^(?=## )/m);
  const chosen = PUBLISHED[name].map((heading) => {
    const section = sections.find((text) => text.startsWith(`## ${heading}\n`));
    if (section === undefined) throw new Error(`the page of ${name} has no section "${heading}"`);
    return section;
  });
  return [introduction, ...chosen].map((text) => text.trim().replace(/^#/, '##')).join('\n\n');
}

/** The results of one benchmark. The lines are printed as they are added, and written to files by `save`. */
export class ResultPage {
  private readonly name: string;
  private readonly charts = new Map<string, string>();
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
    this.charts.set(file, svg);
    this.add('', `![${description}](${file})`);
  }

  save(): void {
    const directory = process.env[OUTPUT_VARIABLE] ?? join(PROJECT_DIRECTORY, 'bench/report');
    mkdirSync(directory, { recursive: true });
    for (const [file, svg] of this.charts) writeFileSync(join(directory, file), svg);
    writeFileSync(join(directory, `${this.name}.md`), this.text);
    if (WRITES && this.name in PUBLISHED && !(OUTPUT_VARIABLE in process.env)) this.publish();
  }

  private publish(): void {
    const text = publishedPart(this.name, this.text);
    fill('bench/results/README.md', new Map([[this.name, text]]));
    for (const [file, svg] of this.charts)
      if (text.includes(`](${file})`)) writeFileSync(join(PROJECT_DIRECTORY, 'bench/results', file), svg);
  }
}

/** Inserts each text between `<!-- measured: its name -->` and `<!-- end -->`. Throws if a marker is missing. */
function fill(path: string, texts: ReadonlyMap<string, string>): void {
  let document = readFileSync(join(PROJECT_DIRECTORY, path), 'utf8');
  for (const [name, text] of texts) {
    const place = new RegExp(`(?<=<!-- measured: ${name} -->\n).*?(?=<!-- end -->)`, 's');
    if (!place.test(document)) throw new Error(`${path} has no marker <!-- measured: ${name} -->`);
    document = document.replace(place, () => `${text}\n`);
  }
  if (WRITES) writeFileSync(join(PROJECT_DIRECTORY, path), document);
}

/** Updates the measured tables of a guide. `texts` maps the name of each marker to its new text. */
export function fillGuide(guide: string, texts: ReadonlyMap<string, string>): void {
  fill(`docs/guide/${guide}`, texts);
}
