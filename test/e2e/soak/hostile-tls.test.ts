/**
 * Runs hostile and well-behaved clients on the TLS port while connections move, workers retire and certificates change.
 * The test runs for a few seconds, or for ATTACK_SECONDS: `npm run test:long -- hostile-tls`. ATTACK_SEED reproduces
 * the random choices of each kind of client, but not their timing.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import type tls from 'node:tls';
import { afterEach, expect, test } from 'vitest';
import { makeCertificate } from '../../support/certificates.ts';
import { seedOf } from '../../support/property-seed.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { CONTENT, KNOWN_SUITE, TappedTls } from '../../support/tapped-tls.ts';
import { AUTHORITY, FILES, tlsClient, tlsOptions } from '../../support/tls-server.ts';
import { pauseFor, TIMEOUT_MS, waitUntil, within } from '../../support/wait-until.ts';
import { infoNumber, WorkerChurn } from '../../support/worker-churn.ts';
import { dice } from '../checkers/concurrent-clients.ts';

const SECONDS = Number(process.env['ATTACK_SECONDS'] ?? 3);
const SEED = seedOf('ATTACK_SEED');
/**
 * Memory growth is checked only in runs at least this long. In a shorter run, heaps and compiled code have not reached
 * a steady size.
 */
const MEMORY_FROM_SECONDS = 120;
const MAX_GROWTH_MB = 24;
/**
 * The maximum time that a hostile client waits for the server to react. The server may itself be waiting for more
 * input.
 */
const PATIENCE_MS = 30;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

type Roll = (limit: number) => number;
type Habit = (port: number, roll: Roll) => Promise<unknown>;

const YEAR_MS = 365 * 86_400_000;
const BAD_CERTIFICATES = [
  { cert: undefined, key: undefined },
  makeCertificate('client'),
  // A certificate from a forged CA that has the same name as the real CA.
  makeCertificate('client', makeCertificate(AUTHORITY.name)),
  makeCertificate('client', AUTHORITY, 'ec', { validFromMs: Date.now() - 3 * YEAR_MS }),
  makeCertificate('client', makeCertificate('no authority', AUTHORITY)),
].map(({ cert, key }) => ({ cert, key }));

const anyVersion = (roll: Roll): tls.ConnectionOptions => ({ maxVersion: roll(2) === 0 ? 'TLSv1.2' : 'TLSv1.3' });
const anyLength = (roll: Roll, bits: number): number => 1 + roll(2 ** (1 + roll(bits)));
const noise = (roll: Roll, length: number): Buffer => Buffer.from(Array.from({ length }, () => roll(256)));

function damaged(bytes: Buffer, roll: Roll): Buffer {
  const at = roll(roll(2) === 0 ? Math.min(bytes.length, 12) : bytes.length);
  const [front, back] = [bytes.subarray(0, at), bytes.subarray(at)];
  const ways = [
    () => [front, Buffer.from([back[0] ^ (1 << roll(8))]), back.subarray(1)],
    () => [front, noise(roll, anyLength(roll, 15)), back],
    () => [front, back.subarray(anyLength(roll, 6))],
    () => [bytes, bytes],
    () => [front],
  ];
  return Buffer.concat(ways[roll(ways.length)]());
}

async function leave(client: TappedTls, roll: Roll): Promise<void> {
  if (roll(3) === 0) client.raw.end();
  await Promise.race([client.closed, pauseFor(roll(PATIENCE_MS))]);
  await client.reset();
}

/** Returns a client behaviour that completes the handshake and then sends the hand-crafted TLS records from `make`. */
function withRecords(make: (client: TappedTls, roll: Roll) => Buffer[]): Habit {
  return async (port, roll) => {
    const client = new TappedTls(port, KNOWN_SUITE);
    expect(await client.secured).toBe(true);
    client.raw.write(Buffer.concat(make(client, roll)));
    await leave(client, roll);
  };
}

/** The last session ticket that a client without a valid certificate has received. */
let stolenSession: Buffer | undefined;

const HABITS: Record<string, Habit> = {
  async honest(port, roll) {
    const client = await tlsClient(port, anyVersion(roll));
    for (let round = roll(20); round >= 0; round--) {
      const texts = Array.from({ length: 1 + roll(8) }, () => `${roll(1e9)};`.repeat(anyLength(roll, 14)));
      const replies = await client.pipeline(texts.map((text) => ['ECHO', text]));
      expect(texts.every((text, i) => replies[i] === text)).toBe(true);
    }
    client.close();
  },
  async 'no valid certificate'(port, roll) {
    const session = roll(2) === 0 ? stolenSession : undefined;
    const certificate = BAD_CERTIFICATES[roll(BAD_CERTIFICATES.length)];
    const client = new TappedTls(port, { ...anyVersion(roll), ...certificate, session });
    client.socket.on('session', (ticket: Buffer) => (stolenSession = ticket)).write('SET intruder 1\r\n');
    await Promise.race([client.closed, new Promise((resolve) => client.socket.once('data', resolve))]);
    expect(client.received).toBe('');
  },
  async 'damaged bytes, in the handshake or after it'(port, roll) {
    const isIntruder = roll(2) === 0;
    const client = new TappedTls(port, { ...anyVersion(roll), ...(isIntruder ? BAD_CERTIFICATES[roll(2)] : {}) });
    let untilDamage = roll(3);
    const hasStruck = Promise.withResolvers<void>();
    client.tap = (bytes) => {
      client.raw.write(untilDamage-- === 0 ? damaged(bytes, roll) : bytes);
      if (untilDamage < 0) hasStruck.resolve();
    };
    client.socket.write(isIntruder ? 'SET intruder 1\r\n' : 'PING\r\n');
    await Promise.race([hasStruck.promise, client.secured]);
    await leave(client, roll);
  },
  async 'a reset in the handshake'(port, roll) {
    const client = new TappedTls(port, anyVersion(roll));
    let untilReset = roll(2);
    client.tap = (bytes) => {
      if (untilReset-- > 0) client.raw.write(bytes);
      else client.raw.write(bytes.subarray(0, roll(2) === 0 ? roll(bytes.length) : undefined), () => client.reset());
    };
    await client.closed;
  },
  async 'a crowd that stalls in long messages'(port, roll) {
    const crowd = Array.from({ length: 1 + roll(40) }, () => new TappedTls(port));
    // This begins a ClientHello of 128 KB.
    const head = Buffer.from([CONTENT.handshake, 3, 1, 64, 0, 1, 1, 255, 255]);
    for (const client of crowd) client.tap = () => void client.raw.write(Buffer.concat([head, Buffer.alloc(16_380)]));
    await pauseFor(roll(500));
    await Promise.all(crowd.map((client) => client.reset()));
  },
  async 'no reading'(port, roll) {
    const client = new TappedTls(port, anyVersion(roll));
    expect(await client.secured).toBe(true);
    client.raw.pause();
    client.socket.write('GET long\r\n'.repeat(anyLength(roll, 10)));
    await pauseFor(roll(200));
    await client.reset();
  },
  async renegotiation(port, roll) {
    const client = new TappedTls(port, { maxVersion: 'TLSv1.2' });
    expect(await client.secured).toBe(true);
    client.socket.renegotiate({}, () => {});
    await leave(client, roll);
  },
  'key updates and empty records': withRecords((client, roll) => {
    const ways = [() => client.keyUpdate(), () => client.record(CONTENT.data, '')];
    const way = ways[roll(ways.length)];
    return Array.from({ length: anyLength(roll, 8) }, () =>
      roll(20) ? way() : client.record(CONTENT.data, 'PING\r\n'),
    );
  }),
  'nonsense with the right keys': withRecords((client, roll) =>
    Array.from({ length: 1 + roll(4) }, () => {
      const content = Buffer.concat([Buffer.from([roll(26), 0]), noise(roll, anyLength(roll, 15) - 1)]);
      return client.record(20 + roll(5), content);
    }),
  ),
};

function socketCount({ pid }: ServerProcess): number {
  const isSocket = (fd: string) => statSync(`/proc/${pid}/fd/${fd}`, { throwIfNoEntry: false })?.isSocket();
  return readdirSync(`/proc/${pid}/fd`).filter(isSocket).length;
}

function residentMegabytes({ pid }: ServerProcess): number {
  return Math.round(Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1]) / 1024);
}

/** Returns the median of each quarter of the samples. Single samples are noisy, because threads start and exit. */
function byQuarter(samples: readonly number[]): number[] {
  const length = Math.floor(samples.length / 4);
  return [0, 1, 2, 3].map((i) => samples.slice(i * length, (i + 1) * length).sort((a, b) => a - b)[length >> 1]);
}

test(
  `hostile TLS clients cause no crash or leak, and none gets in without a certificate (ATTACK_SEED=${SEED})`,
  async () => {
    const options = { ...(await tlsOptions()), 'enable-debug-command': 'yes' };
    // Limit the young generation. Otherwise any steady stream of connections makes it grow by 60 MB in the acceptor, in
    // steps that look like a leak.
    const nodeOptions = ['--max-semi-space-size=4'];
    const skeinOptions = { workers: 2, 'max-workers': 3 };
    const server = await servers.start({ command: SKEIN, options, skeinOptions, nodeOptions });
    const admin = await server.connect();
    // Turn logging off, because each failed handshake would log a line.
    await admin.must('CONFIG', 'SET', 'loglevel', 'nothing');
    await admin.must('SET', 'long', 'v'.repeat(100_000));
    const sockets = socketCount(server);
    const churn = await WorkerChurn.begin(server, SEED);
    const megabytes: number[] = [];
    const operator: Habit = async (_, roll) => {
      const { cert, key } = roll(2) === 0 ? FILES.server : FILES.rsa;
      await admin.must('CONFIG', 'SET', 'tls-cert-file', cert, 'tls-key-file', key);
      megabytes.push(residentMegabytes(server));
      await pauseFor(500);
    };
    let endMs = performance.now() + SECONDS * 1000;
    const repeat = async ([name, habit]: [string, Habit], i: number) => {
      const roll = dice(SEED + 7919 * i);
      let rounds = 0;
      do await within(name, habit(options['tls-port'], roll), TIMEOUT_MS);
      while (++rounds && performance.now() < endMs);
      return [name, rounds];
    };
    const rounds = await Promise.all(Object.entries({ ...HABITS, operator }).map(repeat)).catch((cause) => {
      endMs = 0;
      throw new Error(`a client has failed. The server's log:\n${server.log().slice(-2000)}`, { cause });
    });
    await churn.stop();
    expect(await admin.must('EXISTS', 'intruder')).toBe(0);
    await waitUntil('all clients are gone', async () => (await infoNumber(admin, 'connected_clients')) === 1);
    await waitUntil('all their sockets are closed', () => socketCount(server) === sockets);
    await waitUntil('each SSL is freed once', async () => (await infoNumber(admin, 'openssl_connections')) === 0);
    if (SECONDS < MEMORY_FROM_SECONDS) return;
    const quarters = byQuarter(megabytes);
    const backend = /tls_backend:\w+/.exec(String(await admin.must('INFO', 'server')))![0];
    const moves = await infoNumber(admin, 'connection_moves');
    console.log(backend, Object.fromEntries(rounds), { moves, endedThreads: churn.endedThreads, megabytes: quarters });
    expect(quarters[3] - quarters[1]).toBeLessThan(MAX_GROWTH_MB);
  },
  SECONDS * 1000 + 240_000,
);
