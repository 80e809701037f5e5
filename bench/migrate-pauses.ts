/** The longest GET at source, target and its replica while MIGRATE moves a large key: `node bench/migrate-pauses.ts [elements] [kinds …]`. */
import { fill, KINDS, type Kind } from '../test/migrate/large-keys.ts';
import type { RespClient } from '../test/server/resp-client.ts';
import { SKEIN, STOCK } from '../test/server/server-command.ts';
import { ServerGroup } from '../test/server/server-process.ts';
import { pauseFor } from '../test/server/wait-until.ts';

const [elements = '1000000', ...named] = process.argv.slice(2);
const kinds = named.length > 0 ? (named as Kind[]) : KINDS;

async function longestMs(client: RespClient, goesOn: () => boolean): Promise<string> {
  let longest = 0;
  for (; goesOn(); await pauseFor(1)) {
    const began = performance.now();
    await client.must('GET', 'other');
    longest = Math.max(longest, performance.now() - began);
  }
  return longest.toFixed(0);
}

for (const command of [SKEIN, STOCK]) {
  const servers = new ServerGroup();
  const start = { command, options: { 'enable-debug-command': 'yes' }, skeinOptions: { workers: 1, shards: 1 } };
  const [source, target] = [await servers.start(start), await servers.start(start)];
  const replica = await servers.start(start);
  const [mover, ...readers] = await Promise.all([source, source, target, replica].map((server) => server.connect()));
  const waiter = await target.connect();
  const replicated = async (): Promise<void> => {
    await waiter.must('INCR', 'rounds');
    await waiter.must('WAIT', 1, 0);
  };
  await waiter.must('CONFIG', 'SET', 'client-output-buffer-limit', 'replica 0 0 0');
  await readers[2].must('REPLICAOF', '127.0.0.1', target.port);
  await replicated();
  for (const kind of kinds) {
    // Redis 7.0 has no deadlines of fields
    if (command === STOCK && kind === 'timedHash') continue;
    await mover.must(...fill(kind, kind, Number(elements)));
    const digest = String(await mover.must('DEBUG', 'DIGEST-VALUE', kind));
    let tookMs = 0;
    const pauses = Promise.all(readers.map((reader) => longestMs(reader, () => tookMs === 0)));
    const began = performance.now();
    await mover.must('MIGRATE', '127.0.0.1', target.port, kind, 0, 600_000);
    await replicated();
    tookMs = performance.now() - began;
    const [here, there, copy] = await pauses;
    if (String(await readers[2].must('DEBUG', 'DIGEST-VALUE', kind)) !== digest) throw new Error(`the ${kind} differs`);
    console.log(
      `${command.kind} ${kind}: ${tookMs.toFixed(0)} ms; longest GET ${here} ms at the source, ${there} ms at the target, ${copy} ms at its replica`,
    );
  }
  await servers.removeAll();
}
