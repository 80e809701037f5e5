/**
 * Replays the requests of a seed on Redis 8.8, after the run and in real time. The twin has the server's own handlers,
 * so only this shows a handler that is simply wrong. Each request runs on the values that it found, and must get the
 * same reply and leave the same values.
 *
 * Redis has its own clock, which stands still during a transaction. So each request runs in one, with the lifetimes
 * that its keys had left, and the expiry times that it leaves are compared to the millisecond.
 */
import { tmpdir } from 'node:os';
import { RDB_TYPE } from '../../../../src/storage/keyspace/rdb/rdb-types.ts';
import { LAST_INDEX } from '../../../e2e/differential/array-arbitraries.ts';
import { elementsOf } from '../../../e2e/differential/twin-side.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import { decodeReply, type Reply } from '../../../support/reply-reader.ts';
import { ConnectionLost, type RespClient } from '../../../support/resp-client.ts';
import { referenceServer } from '../../../support/server-command.ts';
import { ServerProcess } from '../../../support/server-process.ts';
import { type History, shown, shownCommands } from '../history.ts';
import { ABSENT, parseKeyId, type Value } from '../oracles/values.ts';
import { COMMON_SETTINGS } from '../workload/settings.ts';
import { RUN_COMMANDS } from '../workload/units.ts';
import { elementsIn, formOf, type Outcome, repliesOf } from './outcomes.ts';
import {
  agreesWithRedis,
  findOmission,
  isLenientNumber,
  isSameTime,
  rdbTypeOf,
  type Vocabulary,
} from './redis-differences.ts';

const REDIS = referenceServer('redis-8.8');
/** The requests of one pipeline. If Redis crashes, they are omitted. */
const PIPELINED_REQUESTS = 100;
/** The expiry times of hash fields are absolute in a payload. They move this far beyond the time of the pipeline. */
const FIELD_MARGIN_MS = 3_600_000;
/** These keys of Redis hold its time, and the value that Skein has left. */
const [CLOCK, EXPECTED] = ['replay:clock', 'replay:expected'];

/** Returns the commands that show a value: its digest, unless that omits something or shows too much. */
function readsOf(value: Value, key: string): Words[] {
  const type = rdbTypeOf(value);
  if (type === RDB_TYPE.array)
    return [
      ['ARSCAN', key, '0', LAST_INDEX],
      ['ARNEXT', key],
    ];
  // A digest tells the score -0 from 0, which the compact encoding does not.
  if (type === RDB_TYPE.sortedSet2 || type === RDB_TYPE.sortedSetListpack)
    return [['ZRANGE', key, '0', '-1', 'WITHSCORES']];
  const isStream = type === RDB_TYPE.streamListpacks2 || type === RDB_TYPE.streamListpacks5;
  return [isStream ? ['XINFO', 'STREAM', key, 'FULL', 'COUNT', '0'] : ['DEBUG', 'DIGEST-VALUE', key]];
}

export class RedisReplay {
  private readonly server: ServerProcess;
  /** By protocol version. */
  private readonly clients: Readonly<Record<2 | 3, RespClient>>;
  private readonly vocabulary: Vocabulary;
  private static running: RedisReplay | null = null;

  private constructor(server: ServerProcess, clients: Record<2 | 3, RespClient>, vocabulary: Vocabulary) {
    this.server = server;
    this.clients = clients;
    this.vocabulary = vocabulary;
  }

  /** Replays outcomes, if Redis 8.8 is installed. The server starts on the first call, and ends with this process. */
  static async check(outcomes: readonly Outcome[], history: Pick<History, 'reach' | 'fail'>): Promise<void> {
    for (let at = 0; at < outcomes.length && REDIS !== null; at += PIPELINED_REQUESTS) {
      const replay = (RedisReplay.running ??= await RedisReplay.start());
      try {
        await replay.replay(outcomes.slice(at, at + PIPELINED_REQUESTS), history);
      } catch (error) {
        if (!(error instanceof ConnectionLost)) throw error;
        await replay.server.exit();
        // Some arguments crash Redis, which says nothing about Skein.
        if (!replay.server.log().includes('REDIS BUG REPORT')) throw new Error(replay.server.log(), { cause: error });
        history.reach('the replay omits a pipeline: Redis has crashed');
        RedisReplay.running = null;
      }
    }
  }

  private static async start(): Promise<RedisReplay> {
    // Redis writes no file, so it needs no directory of its own, which a killed process would leave behind.
    const options = { ...COMMON_SETTINGS, 'crash-memcheck-enabled': 'no' };
    // SORT with ALPHA follows the locale.
    const server = await ServerProcess.start({ command: REDIS!, options, directory: tmpdir(), env: { LC_ALL: 'C' } });
    const clients = { 2: await server.connect(2), 3: await server.connect(3) };
    // Shifted expiry times invalidate the checksum of a payload.
    await clients[3].must('DEBUG', 'SET-SKIP-CHECKSUM-VALIDATION', 1);
    const docs = (await clients[3].must('COMMAND', 'DOCS')) as Map<string, Reply>;
    return new RedisReplay(server, clients, new Map([...docs].map(([name, doc]) => [name, new Set(wordsIn(doc))])));
  }

  private async replay(outcomes: readonly Outcome[], history: Pick<History, 'reach' | 'fail'>): Promise<void> {
    const transactions = outcomes.flatMap((outcome) => {
      const omission = findOmission(outcome, this.vocabulary);
      if (omission !== null) history.reach(`the replay omits a request: ${omission}`);
      return omission === null ? new Transaction(outcome) : [];
    });
    for (const resp of [2, 3] as const) {
      const own = transactions.filter(({ outcome }) => outcome.resp === resp);
      const replies = await this.clients[resp].pipelineRaw(own.flatMap(({ commands }) => commands));
      for (const transaction of own) {
        const { id, unit, accesses } = transaction.outcome;
        const difference = transaction.findDifference(replies.splice(0, transaction.commands.length));
        if (difference === null) history.reach('Redis agrees with a request');
        else if (transaction.sortsLenientNumber && difference.includes("can't be converted into double"))
          history.reach('the replay excuses a difference: SORT parses numbers as in Redis 7');
        else history.fail('Redis', `request #${id}, ${shownCommands(unit.lines)}: ${difference}`, [...accesses.keys()]);
      }
    }
  }
}

/** Returns all strings of a reply, in capitals. */
function wordsIn(reply: Reply): string[] {
  if (reply instanceof Map) return wordsIn([...reply].flat(1));
  return Array.isArray(reply) ? reply.flatMap(wordsIn) : [String(reply).toUpperCase()];
}

/** Returns the difference that the replies to some commands show, or null. */
type Check = (replies: Buffer[]) => string | null;

/** The transaction that sets the keys of one request up, runs it, and reads what it has left. */
class Transaction {
  readonly outcome: Outcome;
  readonly commands: Words[] = [['MULTI']];
  /** True if SORT may have met a text that only Skein takes for a number. `findDifference` completes it. */
  sortsLenientNumber: boolean;
  private readonly checks: [count: number, check: Check][] = [];
  private db = -1;
  /** The amount by which the clock of Redis is ahead of the simulated one. */
  private shiftMs = 0;

  constructor(outcome: Outcome) {
    const { unit, accesses, serverMs } = (this.outcome = outcome);
    const clock = [
      ['FLUSHALL', 'ASYNC'],
      ['SET', CLOCK, '', 'PX', '1'],
      ['PEXPIRETIME', CLOCK],
    ];
    this.add(clock, ([, , time]) => void (this.shiftMs = Number(decodeReply(time)) - 1 - serverMs));
    const sorts = unit.lines.some(([name]) => name.startsWith('SORT'));
    this.sortsLenientNumber = sorts && unit.lines.flat().some(isLenientNumber);
    for (const [id, { before, isNamed }] of accesses) {
      if (!this.exists(before)) continue;
      const { db, key } = parseKeyId(id);
      this.select(db);
      this.restore(key, before, before.expiresAt === Infinity ? 0 : before.expiresAt - serverMs);
      if (sorts && isNamed)
        this.add([['SORT_RO', key, 'BY', 'nosort']], ([reply]) => {
          const elements = decodeReply(reply);
          this.sortsLenientNumber ||= Array.isArray(elements) && elements.map(String).some(isLenientNumber);
          return null;
        });
    }
    this.select(outcome.db);
    if (formOf(unit) !== 'script') this.add(unit.lines, (replies) => this.compareReplies(replies));
    else
      this.add([['EVAL', RUN_COMMANDS, ...unit.commands[0].slice(2)]], ([reply]) =>
        this.compareReplies(elementsIn(reply)),
      );
    this.db = -1;
    if (outcome.mayWrite) for (const [id, { after }] of accesses) this.compareValue(id, after);
    this.commands.push(['EXEC']);
  }

  findDifference(replies: Buffer[]): string | null {
    const rejection = replies.find((reply) => String.fromCharCode(reply[0]) === '-');
    // Redis checks the number of arguments earlier where only Valkey has an option, as for MOVE.
    if (rejection?.includes('wrong number of arguments') && this.outcome.reply.includes('-ERR')) return null;
    if (rejection !== undefined) return `Redis rejects it with ${rejection}`;
    const results = elementsOf(replies.at(-1)!);
    for (const [count, check] of this.checks) {
      const difference = check(results.splice(0, count));
      if (difference !== null) return difference;
    }
    return null;
  }

  private add(commands: readonly Words[], check: (replies: Buffer[]) => string | null | undefined = () => null): void {
    this.commands.push(...commands);
    this.checks.push([commands.length, (replies) => check(replies) ?? null]);
  }

  private exists(value: Value): boolean {
    return value !== ABSENT && value.expiresAt > this.outcome.serverMs;
  }

  private select(db: number): void {
    if (db !== this.db) this.add([['SELECT', String((this.db = db))]]);
  }

  private restore(key: string, value: Value, ttlMs: number): void {
    const payload = Buffer.from(value.payload, 'latin1');
    // The times of all fields are relative to the earliest, which follows the type.
    if (rdbTypeOf(value) === RDB_TYPE.hashWithExpiries)
      payload.writeBigInt64LE(
        payload.readBigInt64LE(1) + BigInt(Date.now() + FIELD_MARGIN_MS - this.outcome.serverMs),
        1,
      );
    this.add([['RESTORE', key, String(ttlMs), payload.toString('latin1'), 'REPLACE']], ([reply]) =>
      String(reply) === '+OK\r\n' ? null : `Redis answers the DUMP ${shown(value.payload, 400)} with ${reply}`,
    );
  }

  private compareReplies(theirs: Buffer[]): string | null {
    const { unit } = this.outcome;
    const ours = repliesOf(this.outcome);
    const differs = (reply: Buffer, i: number): boolean =>
      !agreesWithRedis(unit.lines[i], theirs[i], reply, this.shiftMs, formOf(unit) === 'script');
    const at = ours.length === theirs.length ? ours.findIndex(differs) : 0;
    return at < 0 ? null : `${unit.lines[at][0]} replies ${text(ours[at])}, but in Redis ${text(theirs[at])}`;
  }

  private compareValue(id: string, after: Value): void {
    const { db, key } = parseKeyId(id);
    const ourTime = !this.exists(after) ? -2 : after.expiresAt === Infinity ? -1 : after.expiresAt;
    this.select(db);
    this.add([['PEXPIRETIME', key]], ([reply]) =>
      isSameTime(Number(decodeReply(reply)), ourTime, this.shiftMs, 1)
        ? null
        : `${id} has the PEXPIRETIME ${ourTime}, but in Redis, whose clock is ${this.shiftMs} ms ahead, ${text(reply)}`,
    );
    if (!this.exists(after)) return;
    // A digest covers whether the key expires.
    if (ourTime >= 0) this.add([['PERSIST', key]]);
    this.restore(EXPECTED, after, 0);
    for (const [i, read] of readsOf(after, key).entries())
      this.add([read, readsOf(after, EXPECTED)[i]], ([theirs, ours]) =>
        agreesWithRedis(read, theirs, ours, this.shiftMs, false)
          ? null
          : `for ${id}, ${read[0]} shows ${text(ours)}, but in Redis ${text(theirs)}`,
      );
  }
}

const text = (reply: Buffer | undefined): string => shown(reply?.toString('latin1') ?? 'nothing', 3000);
