/** The options and the output that benchmarks share. */
import { bundleServer } from '../../build/cached-build.ts';
import { sumOf } from '../../src/tools/tune/workload.ts';
import { type ServerCommand, SKEIN_FROM_SOURCE } from '../../test/support/server-command.ts';
import type { Options } from '../../test/support/server-process.ts';

/** Builds the server bundle that the package ships, and returns the command that starts it. */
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

export function geometricMean(values: readonly number[]): number {
  return Math.exp(sumOf(values.map(Math.log)) / values.length);
}

export function tableLine(cells: readonly (string | number)[]): string {
  return `| ${cells.join(' | ')} |`;
}

export function tableHead(names: readonly string[]): string {
  return `${tableLine(names)}\n${tableLine(names.map(() => '---'))}`;
}

export function print(...lines: string[]): void {
  console.log(lines.join('\n'));
}

/** Parses the value of an option. Throws unless the value is a number above 0. */
export function positiveNumber(option: string, text: string): number {
  if (!(Number(text) > 0)) throw new Error(`--${option} takes a number above 0, not "${text}"`);
  return Number(text);
}

/** Formats a figure for a table. A figure that a server does not have, undefined or NaN, becomes a dash. */
export function fixed(value: number | undefined, digits = 2): string {
  return value === undefined || Number.isNaN(value) ? '–' : value.toFixed(digits);
}
