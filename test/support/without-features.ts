/** Runs the tests of a single server against one that has an empty list of features: `npm run test:long -- no-features`. */
import { spawnSync } from 'node:child_process';
import { NO_FEATURES } from './feature-lists.ts';
import { planted } from './planted-server.ts';
import { PROJECT_DIRECTORY } from './server-command.ts';

/** Tests that start their servers by `serverUnderTest`, and use no command of a feature. */
const FILES = ['test/e2e/applications', 'test/e2e/checkers', 'test/e2e/differential', 'test/e2e/clients'];

const { nodeOptions, env } = planted([NO_FEATURES]);
const server = [process.execPath, ...nodeOptions, `${PROJECT_DIRECTORY}src/main.ts`].join(' ');
const { status } = spawnSync('vitest', ['run', ...FILES, ...process.argv.slice(2)], {
  stdio: 'inherit',
  env: { ...process.env, ...env, SERVER_UNDER_TEST: server },
});
process.exit(status ?? 1);
