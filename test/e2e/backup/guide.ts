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
  readonly follow = async (section: string, variables: Variables): Promise<string> => {
    const { code, stdout, stderr } = await run('sh', ['-euc', this.script(section)], '', environment(variables));
    if (code !== 0) throw new Error(stdout + stderr);
    return stdout;
  };

  /** Starts the archiver, with `options` after those of the guide. */
  startArchiver(variables: Variables, options = ''): Archiver {
    const env = { ...process.env, ...environment({ REPLICA: '127.0.0.1:1', ...variables }) };
    const script = `exec ${this.script('Keep an archive')} ${options}`;
    return new Archiver(spawn('sh', ['-euc', script], { env }), String(variables['ARCHIVE']));
  }

  private script(section: string): string {
    return this.blocks.get(section)!.replace(/^skein /gm, `"${SKEIN.program}" "${SKEIN.args[0]}" `);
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
