/**
 * Runs the standalone server tests against a server that is built with an empty feature list: `npm run test:long --
 * no-features`.
 */
import { spawnSync } from 'node:child_process';
import { globSync } from 'node:fs';
import { withoutFeatures } from './feature-lists.ts';
import { PROJECT_DIRECTORY } from './server-command.ts';

/** Tests that start their servers by `serverUnderTest`, and use no command of a feature. */
const FILES = [
  'test/e2e/applications/{bullmq,client-pubsub,queue-patterns,redlock}',
  'test/e2e/frameworks/connect-redis',
  'test/e2e/checkers/{linearizability,list-append,racing-transactions}',
  'test/e2e/clients/{client-side-caching,ioredis,node-redis,pubsub,scripts,transaction-limits}',
  'test/e2e/differential/{generated-commands,sort-commands}',
].flatMap((pattern) => globSync(`${pattern}.test.ts`, { cwd: PROJECT_DIRECTORY }));

const { nodeOptions, env } = withoutFeatures();
const server = [process.execPath, ...nodeOptions, `${PROJECT_DIRECTORY}src/main.ts`].join(' ');
const { status } = spawnSync('vitest', ['run', ...FILES, ...process.argv.slice(2)], {
  stdio: 'inherit',
  env: { ...process.env, ...env, SERVER_UNDER_TEST: server },
});
process.exit(status ?? 1);
