/**
 * Child process of directory-race.test.ts. Arguments: library path, data directory, log file, process name. Any input
 * on stdin triggers an attempt to become the owner of the directory. Once it is the owner, the process increments a
 * counter forever and appends each acknowledged value to the log file.
 */
import { appendFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { pauseFor } from '../../support/wait-until.ts';

const [library, dir, log, name] = process.argv.slice(2);
const { createServer } = createRequire(import.meta.url)(
  library,
) as typeof import('../../../src/embedded/package-entry.ts');
let isTrying = false;

async function contend(): Promise<void> {
  isTrying = true;
  // Only the owner runs a server and therefore logs, so a call of `log` shows that this process is the owner.
  let isOwner = false;
  const options = { dir, port: false, appendfsync: 'always', shards: 2, ownerTimeout: 600_000 } as const;
  const server = await createServer({ ...options, log: () => (isOwner = true) });
  if (!isOwner) {
    await server.close();
    isTrying = false;
    appendFileSync(`${log}.refusals`, '.');
    return;
  }
  for (; ; await pauseFor(5)) appendFileSync(log, `${name} ${await server.db.async.incr('count')}\n`);
}

process.stdin.on('data', () => void (isTrying || contend()));
process.stdin.on('end', () => process.exit());
