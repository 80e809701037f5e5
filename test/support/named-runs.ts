/** Lists named shell commands, or runs one of them. `npm run test:long` and `npm run bench` use it. */
import { spawnSync } from 'node:child_process';
import { PROJECT_DIRECTORY } from './server-command.ts';

export type NamedRuns = Readonly<Record<string, readonly [about: string, command: string]>>;

/**
 * Runs the command named by the first command-line argument (default: `usual`), and passes it the remaining arguments.
 * Lists all commands if the name is `list` or unknown. Returns the exit status.
 */
export function runNamed(script: string, runs: NamedRuns, usual = 'list'): number {
  const [name = usual, ...args] = process.argv.slice(2);
  if (Object.hasOwn(runs, name)) {
    const options = { cwd: PROJECT_DIRECTORY, stdio: 'inherit' } as const;
    return spawnSync('sh', ['-c', `${runs[name][1]} "$@"`, name, ...args], options).status ?? 1;
  }
  if (name !== 'list') console.error(`There is nothing called ${name}.`);
  console.log(`npm run ${script} -- <name> [options]\n`);
  const width = Math.max(...Object.keys(runs).map(({ length }) => length));
  for (const [one, [about]] of Object.entries(runs)) console.log(`  ${one.padEnd(width)}  ${about}`);
  return name === 'list' ? 0 : 2;
}
