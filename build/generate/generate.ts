/** `npm run generate`: rewrites the committed files that are derived from the tables of settings and commands. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { GENERATED_FILES } from './generated-files.ts';

const PROJECT = join(import.meta.dirname, '../..');
const BIOME = createRequire(import.meta.url).resolve('@biomejs/biome/bin/biome');

for (const [path, generate] of Object.entries(GENERATED_FILES)) writeFileSync(join(PROJECT, path), generate());
const sources = Object.keys(GENERATED_FILES).filter((path) => path.endsWith('.ts'));
// Biome needs a second pass to reach its final layout for some long signatures, and `npm run lint` expects that layout.
for (let pass = 0; pass < 2; pass++)
  execFileSync(process.execPath, [BIOME, 'format', '--write', ...sources], { cwd: PROJECT, stdio: 'inherit' });
