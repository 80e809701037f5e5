/** Runs the command blocks of a guide verbatim, with `skein` standing for the server under test. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { run } from '../../support/run-program.ts';
import { PROJECT_DIRECTORY, SKEIN } from '../../support/server-command.ts';
import { waitUntil } from '../../support/wait-until.ts';

type Variables = Readonly<Record<string, string | number>>;

/** The owner of the directories of `linkedDirectory`: nobody, if this process can give files away. */
export const OWNER = process.getuid!() || 65534;

function environment(variables: Variables): Record<string, string> {
  const all = { HOST: '127.0.0.1', FAR_HOST: '127.0.0.1', ...variables };
  return Object.fromEntries(Object.entries(all).map(([name, value]) => [name, String(value)]));
}

/** Returns a new directory, which is removed after the test. */
export function scratchDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), 'skein-backup-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

/** Returns a link to an empty directory of OWNER, as systemd makes one for a dynamic user. */
export function linkedDirectory(): string {
  const parent = scratchDirectory();
  mkdirSync(join(parent, 'private'));
  chownSync(join(parent, 'private'), OWNER, process.getgid!());
  symlinkSync('private', join(parent, 'data'));
  return join(parent, 'data');
}

/** Runs a subcommand. Returns its output, or throws its output if it fails. */
export async function skein(...args: (string | number)[]): Promise<string> {
  const { code, stdout, stderr } = await run(SKEIN.program, [...SKEIN.args, ...args.map(String)]);
  if (code !== 0) throw new Error(stdout + stderr);
  return stdout;
}

/** Runs a subcommand that must fail, and returns its output. */
export function refusalOf(...args: (string | number)[]): Promise<string> {
  return skein(...args).then(
    (output) => Promise.reject(new Error(`The command has succeeded:\n${output}`)),
    (error) => error.message,
  );
}

const withProgram = (script: string): string => script.replace(/^skein /gm, `"${SKEIN.program}" "${SKEIN.args[0]}" `);

/** Runs shell commands and returns their output. Throws the output if a command fails. */
export async function shell(script: string, variables: Variables = {}): Promise<string> {
  const { code, stdout, stderr } = await run('sh', ['-euc', withProgram(script)], '', environment(variables));
  if (code !== 0) throw new Error(stdout + stderr);
  return stdout;
}

/** Returns the commands that the output of a tool advises. */
export const adviceIn = (output: string): string[] => output.match(/(?<=^ {2})skein restore .*/gm) ?? [];

/** Waits until the archiver's metrics show that it has everything up to now. */
export async function untilComplete(metrics: string): Promise<void> {
  const nowMs = Date.now();
  const completeMs = () =>
    1000 * Number(/^\w+complete_timestamp_seconds (.*)/m.exec(readFileSync(metrics, 'utf8'))![1]);
  await waitUntil('the archive is complete', () => completeMs() > nowMs);
}

export class Guide {
  /** The block of commands under each heading. */
  readonly blocks: ReadonlyMap<string, string>;

  constructor(page: string) {
    const sections = readFileSync(join(PROJECT_DIRECTORY, 'docs/guide', page), 'utf8').split(/^## /m);
    const blocksOf = (text: string) =>
      [...text.matchAll(/^```sh\n(.*?)\n```/gms)].map(([, block]) => [text.split('\n')[0], block] as const);
    this.blocks = new Map(sections.flatMap(blocksOf));
  }

  /** Runs the commands of a section and returns their output. Throws the output if a command fails. */
  readonly follow = (section: string, variables: Variables): Promise<string> =>
    shell(this.blocks.get(section)!, variables);

  /** Starts the archiver, with `options` after those of the guide. */
  startArchiver(variables: Variables, options = ''): Archiver {
    const env = { ...process.env, ...environment({ REPLICA: '127.0.0.1:1', ...variables }) };
    const script = `exec ${withProgram(this.blocks.get('Keep an archive')!)} ${options}`;
    return new Archiver(spawn('sh', ['-euc', script], { env }), String(variables['ARCHIVE']));
  }
}

/** A running `skein backup --follow`, which is killed after the test. */
export class Archiver {
  log = '';
  readonly ended: Promise<unknown[]>;
  readonly archive: string;
  private readonly child: ChildProcess;

  constructor(child: ChildProcess, archive: string) {
    this.child = child;
    this.archive = archive;
    this.ended = once(child, 'close');
    for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (chunk) => (this.log += chunk));
    onTestFinished(() => void child.kill('SIGKILL'));
  }

  /** Waits until the log has `count` matches of the global `pattern`. */
  until(pattern: RegExp, count = 1): Promise<void> {
    return waitUntil(`${pattern}`, () => (this.log.match(pattern)?.length ?? 0) >= count).catch(() => {
      throw new Error(`The archiver has not logged ${pattern}:\n${this.log}`);
    });
  }

  untilStreaming(count = 1): Promise<void> {
    return this.until(/Continuing timeline|Began timeline/g, count);
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  /** Sends a signal, and returns the exit code. */
  async end(signal: NodeJS.Signals = 'SIGTERM'): Promise<unknown> {
    this.signal(signal);
    return (await this.ended)[0];
  }
}
