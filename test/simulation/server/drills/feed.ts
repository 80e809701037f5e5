/** The options and errors of the change feed. The companion of the same name checks its content under load. */
import type { Server } from '../server.ts';
import { type Bench, type Drill, OWN_IP } from './bench.ts';
import { filler } from './sample.ts';
import type { Exchange } from './wire.ts';

async function read(bench: Bench, server: Server): Promise<void> {
  const now = async (): Promise<string> => ((await bench.at(server).call('FEED READ $')) as string[])[0];
  const moved = (position: string, bytes: number): string =>
    position.replace(/\d+$/, (offset) => `${Number(offset) + bytes}`);
  const entry = (position: string, db: number, ...keys: string[]): string =>
    `[ '${position}', [ ${keys.map((key) => `[ ${db}, [ '${key}' ], [ 'SET', '${key}', '1' ] ]`).join(', ')} ] ]`;
  const offsetOf = (position: string): number => Number(position.split('-')[1]);
  await bench.start(server);
  bench.begin('options and positions');
  await bench.expect(server, ['FEED INFO', /^FEEDOFF/], ['FEED READ $', /^FEEDOFF/]);
  await bench.configure(server, { 'feed-backlog-size': '16kb', 'repl-backlog-size': '16kb' });
  const start = await now();
  await bench.expect(server, ['SET a 1', 'OK']);
  const middle = await now();
  await bench.expect(
    server,
    ['SELECT 1', 'OK'],
    ['MULTI', 'OK'],
    ['SET b 1', 'QUEUED'],
    ['SET c 1', 'QUEUED'],
    ['EXEC', /OK/],
  );
  const end = await now();
  const [first, second] = [entry(middle, 0, 'a'), entry(end, 1, 'b', 'c')];
  const wrongOptions = ['COUNT', 'COUNT 0', 'COUNT x', 'BLOCK -1', 'NOW 1'];
  await bench.expect(
    server,
    ['FEED INFO', `[ 'oldest', '${start}', 'current', '${end}', 'bytes', ${offsetOf(end) - offsetOf(start)} ]`],
    ['FEED READ -', `[ '${end}', [ ${first}, ${second} ], 0 ]`],
    [`FEED READ ${start} COUNT 1`, `[ '${middle}', [ ${first} ], ${offsetOf(end) - offsetOf(middle)} ]`],
    [`FEED READ ${start} MATCH c`, `[ '${end}', [ ${entry(end, 1, 'c')} ], 0 ]`],
    [`FEED READ ${end} BLOCK 5`, `[ '${end}', [], 0 ]`],
    // The second position is before EXEC.
    ...[moved(start, 1), moved(end, -14), moved(end, 1), 'x'].map(
      (one): Exchange => [`FEED READ ${one}`, /^FEEDINVALID/],
    ),
    [`FEED READ ${'0'.repeat(40)}-0`, /^FEEDUNKNOWN/],
    ...wrongOptions.map((options): Exchange => [`FEED READ $ ${options}`, /^ERR/]),
    ['MULTI', 'OK'],
    ['FEED READ $ BLOCK 0', 'QUEUED'],
    ['EXEC', `[ [ '${end}', [], 0 ] ]`],
  );

  bench.begin('blocked readers');
  const [reader, leaver] = [bench.connect(server), bench.connect(server)];
  for (const client of [reader, leaver]) client.send(`FEED READ ${end} BLOCK 0 MATCH e`);
  await bench.shows(server, 'clients', { blocked_clients: 2 });
  leaver.endpoint.close();
  await bench.expect(server, ['SET d 1', 'OK']);
  await reader.staysSilent(5);
  const fromMs = bench.nowMs;
  await bench.expect(server, ['SET e 1', 'OK']);
  const last = await now();
  await reader.gets(`[ '${last}', [ ${entry(last, 1, 'e')} ], 0 ]`);
  bench.took('the reply', fromMs, 0, 20);

  bench.begin('positions that are gone or ahead');
  for (let i = 0; i < 6; i++) await bench.expect(server, [['SET', 'big', filler(30_000)], 'OK']);
  await bench.expect(server, [`FEED READ ${start}`, /^FEEDGONE/], [`REPLICAOF ${OWN_IP} 1`, 'OK']);
  await bench.eventually(server, `FEED READ ${moved(await now(), 1)}`, /^FEEDAHEAD/);
  const beforePromotion = await now();
  await bench.expect(server, ['REPLICAOF NO ONE', 'OK']);
  await bench.eventually(server, 'SET f 1', 'OK');
  await bench.expect(
    server,
    [`FEED READ ${beforePromotion}`, /'SET', 'f'/],
    [`FEED READ ${moved(beforePromotion, 1)}`, /^FEEDUNKNOWN/],
  );
}

export const FEED_DRILLS = { 'the change feed': { servers: () => [{}], script: read } } satisfies Record<string, Drill>;
