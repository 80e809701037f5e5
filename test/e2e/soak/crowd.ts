/**
 * The clients of the soak test. Each kind repeats one activity until it is stopped, and throws if it sees something
 * wrong. Errors from a full disk or a loading server are expected, and so are disconnects.
 */
import net from 'node:net';
import { ReplyError } from '../../support/reply-reader.ts';
import { ConnectionLost, frame, type RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { pauseFor } from '../../support/wait-until.ts';
import { dice } from '../checkers/concurrent-clients.ts';
import { noiseCommand, noiseScript, TRANSFERS } from '../checkers/hunt-commands.ts';
import type { Roll } from '../checkers/list-append-clients.ts';
import { CachingClient } from '../clients/caching-client.ts';

/** Database assignments. Database 0 is checked after kills (write-load.ts); the other databases may be flushed. */
const MONEY_DB = 1;
const NOISE_DB = 2;
const LARGE_DB = 3;
const CACHE_DB = 4;

const ACCOUNTS = Array.from({ length: 8 }, (_, n) => `account:${n}`);
const EACH = 1000;
const LARGE_MEMBERS = 100_000;
/** A valid command may get these errors while the disk is full or the data is loading. */
const REFUSALS = /^(MISCONF|UNSAVED|LOADING|OOM|BUSY|EXECABORT)/;

export interface Member {
  readonly name: string;
  /** The number of clients of this kind. */
  readonly count: number;
  /**
   * Performs one round of work on an open connection. Error replies arrive as values; a thrown error fails the soak
   * test.
   */
  readonly round: (client: RespClient, roll: Roll, server: ServerProcess) => Promise<void>;
  readonly database: number;
  readonly resp?: 2 | 3;
}

const isRefusal = (reply: unknown): boolean => reply instanceof ReplyError && REFUSALS.test(reply.message);

/** Transfers money, and checks that the total stays the same. */
async function transfer(client: RespClient, roll: Roll): Promise<void> {
  const [from, to] = [roll(ACCOUNTS.length), roll(ACCOUNTS.length)];
  if (from !== to) await client.pipeline(TRANSFERS[roll(TRANSFERS.length)](roll, ACCOUNTS[from], ACCOUNTS[to]));
  const balances = await client.call('MGET', ...ACCOUNTS);
  if (isRefusal(balances)) return;
  const sum = (balances as (string | null)[]).reduce((total, balance) => total + Number(balance), 0);
  if (sum !== ACCOUNTS.length * EACH) throw new Error(`the accounts have ${sum}: ${balances}`);
}

async function longCommand(client: RespClient, roll: Roll): Promise<void> {
  const commands: (string | number)[][] = [
    ['SORT', 'numbers', 'DESC', 'LIMIT', 0, 10],
    ['SUNIONSTORE', 'union', 'numbers', 'others'],
    ['ZUNIONSTORE', 'ranks', 2, 'numbers', 'others'],
    ['SINTERCARD', 2, 'numbers', 'others'],
    ['KEYS', '*a*b*c*'],
    ['EVAL', 'local sum = 0 for i = 1, 1000000 do sum = sum + i end return sum', 0],
    ['COPY', 'numbers', 'copy', 'REPLACE'],
    ['DEBUG', 'DIGEST-VALUE', 'numbers'],
    ['DEL', 'union', 'ranks', 'copy'],
  ];
  await client.call(...commands[roll(commands.length)]);
  if ((await client.call('EXISTS', 'numbers', 'others')) === 2) return;
  for (const key of ['numbers', 'others']) {
    for (let at = 0; at < LARGE_MEMBERS; at += 10_000) {
      const members = Array.from({ length: 10_000 }, (_, n) => at + n + (key === 'others' ? LARGE_MEMBERS / 2 : 0));
      await client.call('SADD', key, ...members);
    }
  }
}

/** Sends a whole pipeline, reads nothing for a while, and then reads all replies or disconnects. */
async function slowReader(client: RespClient, roll: Roll): Promise<void> {
  const length = 2000;
  await client.call('SET', 'page', 'x'.repeat(4096));
  client.pause();
  const replies = client.pipelineEach(Array.from({ length }, () => ['GET', 'page']));
  await pauseFor(roll(500));
  if (roll(4) === 0) return client.close();
  client.resume();
  await Promise.all(replies);
}

/** Pushes elements to a queue, or blocks to pop one. */
async function handOver(client: RespClient, roll: Roll): Promise<void> {
  const queue = `queue:${roll(3)}`;
  if (roll(2) === 0) await client.call('RPUSH', queue, 'job', 'job');
  else await client.call('BLPOP', queue, 'queue:0', 0.2);
}

async function publish(client: RespClient, roll: Roll): Promise<void> {
  await client.call('PUBLISH', `news:${roll(5)}`, 'x'.repeat(roll(2000)));
}

/** Subscribes and unsubscribes in RESP3, where these commands reply with push messages. */
async function listen(client: RespClient, roll: Roll): Promise<void> {
  client.send(Buffer.concat([frame(['SUBSCRIBE', `news:${roll(5)}`]), frame(['PSUBSCRIBE', 'news:*'])]));
  await client.call('PING');
  await pauseFor(roll(200));
  client.send(Buffer.concat([frame(['UNSUBSCRIBE']), frame(['PUNSUBSCRIBE'])]));
  await client.call('PING');
  client.pushes.length = 0;
}

/** Monitors or subscribes without reading. This client may be disconnected, but no other may be affected. */
async function deafListener(client: RespClient, roll: Roll): Promise<void> {
  client.pause();
  client.send(frame(roll(2) === 0 ? ['MONITOR'] : ['PSUBSCRIBE', '*']));
  await pauseFor(1000 + roll(2000));
  client.close();
}

async function hostile(_: RespClient, roll: Roll, server: ServerProcess): Promise<void> {
  const socket = net.connect(server.port, '127.0.0.1');
  socket.on('error', () => {});
  const bytes = Buffer.from(Array.from({ length: 1 + roll(300) }, () => roll(256)));
  const heads = [
    '*3\r\n$3\r\nSET\r\n$1000000000\r\n',
    '*1000000\r\n',
    '$5\r\n',
    'POST / HTTP/1.1\r\nHost: a\r\n\r\n',
    '',
  ];
  socket.write(Buffer.concat([Buffer.from(heads[roll(heads.length)]), bytes]));
  await pauseFor(roll(100));
  socket.destroy();
}

/**
 * Checks that a key has left the client's cache by the time its write gets a reply. The node-redis cache is unsuitable
 * here: when all keys are invalidated it keeps the value of an in-flight read, also with Redis.
 */
async function cachedReads(_: RespClient, roll: Roll, server: ServerProcess): Promise<void> {
  const client = new CachingClient(server.port);
  const key = `cached:${roll(1e9)}`;
  try {
    await client.call('SELECT', CACHE_DB);
    for (let n = 0; n < 200; n++) {
      const reply = await client.call('SET', key, n, 'EX', 60);
      if (reply === 'OK' && client.cache.has(key)) throw new Error(`${client.cache.get(key)} is kept after SET ${n}`);
      client.send(['GET', key], (value) => {
        if (!(value instanceof ReplyError)) client.cache.set(key, value);
      });
      await client.call('PING');
    }
  } finally {
    client.close();
  }
}

async function operate(client: RespClient, roll: Roll): Promise<void> {
  const commands = [
    ['BGREWRITEAOF'],
    ['BGSAVE'],
    ['SAVE'],
    ['FLUSHDB'],
    ['DEBUG', 'RELOAD'],
    ['CLIENT', 'KILL', 'TYPE', 'pubsub'],
    ['CLIENT', 'PAUSE', '50', 'WRITE'],
    ['CONFIG', 'SET', 'appendfsync', ['always', 'everysec', 'no'][roll(3)]],
    ['SCRIPT', 'FLUSH'],
    ['INFO', 'everything'],
    ['CLIENT', 'LIST'],
    ['MEMORY', 'STATS'],
  ];
  await client.call(...commands[roll(commands.length)]);
  await pauseFor(roll(1000));
}

const ALL_MEMBERS: readonly Member[] = [
  { name: 'transfers', count: 3, database: MONEY_DB, round: transfer },
  { name: 'noise', count: 3, database: NOISE_DB, round: async (c, roll) => void (await c.call(...noiseCommand(roll))) },
  {
    name: 'scripts',
    count: 2,
    database: NOISE_DB,
    round: async (c, roll) => void (await c.call(...noiseScript(roll))),
  },
  { name: 'long commands', count: 1, database: LARGE_DB, round: longCommand },
  { name: 'slow readers', count: 3, database: LARGE_DB, round: slowReader },
  { name: 'queues', count: 4, database: NOISE_DB, round: handOver },
  { name: 'publishers', count: 2, database: NOISE_DB, round: publish },
  { name: 'listeners', count: 3, database: NOISE_DB, round: listen, resp: 3 },
  { name: 'deaf listeners', count: 1, database: NOISE_DB, round: deafListener },
  { name: 'hostile bytes', count: 1, database: NOISE_DB, round: hostile },
  { name: 'cached reads', count: 1, database: CACHE_DB, round: cachedReads },
  { name: 'operators', count: 2, database: NOISE_DB, round: operate },
];

/** SOAK_KINDS='transfers,operators' runs only some kinds, to find out which ones cause a failure. */
const KINDS = process.env['SOAK_KINDS']?.split(',');
const MEMBERS = KINDS === undefined ? ALL_MEMBERS : ALL_MEMBERS.filter(({ name }) => KINDS.includes(name));

export class Crowd {
  /** Rounds that were finished, by kind. */
  readonly rounds = new Map<string, number>(MEMBERS.map(({ name }) => [name, 0]));
  private readonly server: ServerProcess;
  private readonly roll: Roll;
  private readonly runs: Promise<void>[] = [];
  /** The kind of each client that is still running. */
  private readonly running: string[] = [];
  private on = true;

  constructor(server: ServerProcess, seed: number) {
    this.server = server;
    this.roll = dice(seed);
  }

  /** Creates any missing accounts and starts the clients. */
  async begin(): Promise<void> {
    const client = await this.server.connect();
    await client.must('SELECT', MONEY_DB);
    await client.must('MSETNX', ...ACCOUNTS.flatMap((account) => [account, EACH]));
    client.close();
    for (const member of MEMBERS)
      for (let n = 0; n < member.count; n++) this.runs.push(this.run(member, dice(1 + this.roll(1 << 30))));
    // A failure is reported by end().
    for (const run of this.runs) run.catch(() => {});
  }

  /** Resolves when each client has its pending replies or has lost its connection. */
  async end(): Promise<void> {
    this.on = false;
    await Promise.all(this.runs);
  }

  /** Names the clients that still wait for a reply. */
  get unfinished(): string {
    return this.running.join(', ');
  }

  private async run(member: Member, roll: Roll): Promise<void> {
    this.running.push(member.name);
    while (this.on && this.server.running) {
      try {
        await this.connection(member, roll);
      } catch (error) {
        if (!isConnectionLoss(error)) throw new Error(`${member.name}: ${String(error)}`, { cause: error });
        await pauseFor(20);
      }
    }
    this.running.splice(this.running.indexOf(member.name), 1);
  }

  /** Runs a random number of rounds on one connection, so that clients keep connecting and disconnecting. */
  private async connection(member: Member, roll: Roll): Promise<void> {
    const client = await this.server.connect(member.resp);
    try {
      await client.call('SELECT', member.database);
      for (let left = 1 + roll(500); this.on && left > 0 && !client.isLost; left--) {
        await member.round(client, roll, this.server);
        this.rounds.set(member.name, this.rounds.get(member.name)! + 1);
      }
    } finally {
      client.close();
    }
  }
}

/** Also matches the connection errors of client libraries, and the server's temporary rejections. */
function isConnectionLoss(error: unknown): boolean {
  const { message, code } = error as Error & { code?: string };
  return (
    error instanceof ConnectionLost ||
    /^(ECONN|EPIPE)/.test(code ?? '') ||
    REFUSALS.test(message) ||
    /closed|disconnect|destroyed/i.test(message)
  );
}
