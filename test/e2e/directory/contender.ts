/**
 * A process of directory-race.test.ts. Its arguments are the library, the directory, the log and its own name. Each
 * input makes it try to start a server. Once it owns one, it counts, and appends each acknowledged number to the log.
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
  // Only an owner has a log.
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
