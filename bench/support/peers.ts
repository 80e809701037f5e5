/** The servers that a benchmark compares, each with its title. "Peers" are Redis and Valkey. */
import { execFileSync } from 'node:child_process';
import { referenceServer, type ServerCommand } from '../../test/support/server-command.ts';
import { bundledSkein } from './run-options.ts';

export type Titled = [title: string, command: ServerCommand];

/** Returns Redis 8.8 and Valkey 9.1. Throws if they are not installed. */
export function peers(): Titled[] {
  const names = [
    ['Redis 8.8', 'redis-8.8'],
    ['Valkey 9.1', 'valkey-9.1'],
  ] as const;
  return names.map(([title, name]) => {
    const command = referenceServer(name);
    if (command === null) throw new Error(`${title} is missing: run test/compat/install-references.sh`);
    return [title, command];
  });
}

/** Returns the bundled Skein server on the current Node.js, and on each Node.js executable in `others`. */
export async function skeinsOn(others: readonly string[] = []): Promise<Titled[]> {
  const skein = await bundledSkein();
  return [process.execPath, ...others].map((program) => [
    `Skein, Node.js ${execFileSync(program, ['-p', 'process.versions.node'], { encoding: 'utf8' }).trim()}`,
    { ...skein, program },
  ]);
}
