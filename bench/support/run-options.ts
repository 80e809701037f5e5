/** Options and output that the benchmarks of goals, workers, the mix and tuning share. */
import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { bundleServer } from '../../build/cached-build.ts';
import { type ServerCommand, SKEIN_FROM_SOURCE } from '../../test/support/server-command.ts';
import type { Options } from '../../test/support/server-process.ts';

/** Skein as the package has it. */
export async function bundledSkein(): Promise<ServerCommand> {
  return { ...SKEIN_FROM_SOURCE, args: [await bundleServer()] };
}

/** The values of `--set name=value`. */
export function settingsOf(pairs: readonly string[] = []): Options {
  return Object.fromEntries(
    pairs.map((pair) => {
      if (!pair.includes('=')) throw new Error(`--set takes name=value, not ${pair}`);
      return pair.split(/=(.*)/, 2);
    }),
  );
}

export function tableLine(cells: readonly (string | number)[]): string {
  return `| ${cells.join(' | ')} |`;
}

export function tableHead(names: readonly string[]): string {
  return `${tableLine(names)}\n${tableLine(names.map(() => '---'))}`;
}

export function conditions(rounds: number): string {
  const day = new Date().toISOString().slice(0, 10);
  return `${day}. ${availableParallelism()} CPUs shared by servers and load; Node ${process.version}; medians of ${rounds} alternating runs.`;
}

/** Prints lines as they come. */
export class Printout {
  text = '';

  add(...lines: string[]): void {
    console.log(lines.join('\n'));
    this.text += `${lines.join('\n')}\n`;
  }

  /** Only a run without options replaces the baseline in bench/results. Returns whether this one did. */
  keepAs(name: string): boolean {
    if (process.argv.length > 2) return false;
    writeFileSync(new URL(`../results/${name}.md`, import.meta.url), this.text);
    return true;
  }
}
