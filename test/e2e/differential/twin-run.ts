/**
 * Plays one run of steps on two servers, the oracle and the server under test, and compares every reply and every key
 * event.
 */
import { decodeReply, type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { waitForClock } from '../../support/wait-until.ts';
import { KEYS, type Words } from './arbitrary-parts.ts';
import type { Step } from './command-arbitraries.ts';
import { repliesAgree } from './reply-agreement.ts';
import { type Mode, Side } from './twin-side.ts';

/** Lua's numbers are doubles, so a script rounds larger integers, and the conversion of 2^63 depends on the CPU. */
const LARGEST_EXACT = 2 ** 53;
/**
 * Matches expiry options. Keyspace events are not compared for bursts that use them, because a time in the past deletes
 * the key at once, but Redis first sends an event for the write.
 */
const TIMES = /^(ex|px)(at)?$/i;

/** Redis sends no event for a key that BITFIELD creates when its only operation fails. */
function mayMakeSilently(words: Words): boolean {
  return /^bitfield$/i.test(words[0]) && words.some((word) => /^fail$/i.test(word));
}

/** Replaces the integers that Lua has rounded with 0 in the reply of a script, also inside arrays. */
export function withoutRounded(reply: Buffer): Buffer {
  const text = reply.toString('latin1');
  return Buffer.from(
    text.replace(/:-?\d{16,}\r\n/g, (line) => (Math.abs(Number(line.slice(1))) < LARGEST_EXACT ? line : ':0\r\n')),
    'latin1',
  );
}

/** WITHSCORE was added in Redis 7.2, and 7.0 rejects it before the transaction runs. */
function isRefusedByStock(words: Words): boolean {
  return words.length > 3 && /^z(rev)?rank$/i.test(words[0]);
}

/** DBSIZE counts expired keys until they are accessed, so this touches every key first. */
function settled(words: Words): Words[] {
  return words[0].toUpperCase() === 'DBSIZE' ? [['EXISTS', ...KEYS], words] : [words];
}

const RESTORED = 'restored by the other server';

/** The payload in the reply to DUMP. */
function dumpOf(reply: Buffer): Buffer {
  return reply.subarray(reply.indexOf('\n') + 1, -2);
}

const SCAN_LIMIT = 10_000;

/** Defines how closely two servers of different versions must agree. */
export interface Agreement {
  readonly agree: (words: Words, expected: Buffer, actual: Buffer) => boolean;
  /** True if each server can restore the dumps of the other, and their value digests are equal. */
  readonly sharesPayloads: boolean;
}

const AS_STOCK: Agreement = { agree: repliesAgree, sharesPayloads: true };

export class Twins {
  private readonly oracle: Side;
  private readonly tested: Side;
  private readonly mode: Mode;
  private readonly agreement: Agreement;

  private constructor(oracle: Side, tested: Side, mode: Mode, agreement: Agreement) {
    this.oracle = oracle;
    this.tested = tested;
    this.mode = mode;
    this.agreement = agreement;
  }

  static async connect(
    oracle: ServerProcess,
    tested: ServerProcess,
    clients: number,
    resp: 2 | 3,
    mode: Mode = 'plain',
    agreement: Agreement = AS_STOCK,
  ): Promise<Twins> {
    const [left, right] = [
      await Side.connect(oracle, clients, resp, mode),
      await Side.connect(tested, clients, resp, mode),
    ];
    return new Twins(left, right, mode, agreement);
  }

  close(): void {
    for (const side of [this.oracle, this.tested]) side.close();
  }

  /**
   * Runs the steps on both servers, starting with no data. Throws at the first reply that differs, or if the final data
   * differs.
   */
  async play(steps: readonly Step[]): Promise<void> {
    await Promise.all([this.oracle.clear(), this.tested.clear()]);
    for (let i = 0; i < steps.length;) {
      const step = steps[i];
      if (step.kind === 'command') {
        const burst: Words[] = [];
        for (let next = steps[i]; next?.kind === 'command' && next.client === step.client; next = steps[++i]) {
          burst.push(...settled(next.words));
        }
        await this.samePlay(step.client, burst);
      } else {
        if (step.kind === 'scan') await this.sameScan(step.client, step.words);
        else await this.lapse(step.client, step.words[0], step.lifeMs);
        i++;
      }
    }
    await this.sameContents(steps.length);
  }

  /** Runs the commands in the mode of this run, and compares replies and keyspace events. */
  private async samePlay(client: number, commands: readonly Words[]): Promise<void> {
    const { oracle, tested, mode } = this;
    const burst = mode === 'transaction' ? commands.filter((words) => !isRefusedByStock(words)) : commands;
    const [expected, actual] = await Promise.all([oracle.play(client, burst), tested.play(client, burst)]);
    burst.forEach((words, i) => {
      const [one, other] = mode === 'script' ? [expected[i], actual[i]].map(withoutRounded) : [expected[i], actual[i]];
      if (!this.agreement.agree(words, one, other)) throw difference(words, expected[i], actual[i]);
    });
    const [theirs, ours] = await Promise.all([oracle.events(), tested.events()]);
    const isOpen = burst.some((words) => words.some((word) => TIMES.test(word)) || mayMakeSilently(words));
    if (isOpen || JSON.stringify(theirs) === JSON.stringify(ours)) return;
    throw new Error(`events of ${burst.map(show).join('; ')}\n  expected ${show(theirs)}\n  got      ${show(ours)}`);
  }

  private async sameReplies(client: number, burst: readonly Words[]): Promise<void> {
    const [expected, actual] = await Promise.all([
      this.oracle.clients[client].pipelineRaw(burst),
      this.tested.clients[client].pipelineRaw(burst),
    ]);
    burst.forEach((words, i) => {
      if (!this.agreement.agree(words, expected[i], actual[i])) throw difference(words, expected[i], actual[i]);
    });
  }

  /** Compares full scans as sets, because elements may come in any order and more than once. */
  private async sameScan(client: number, options: Words): Promise<void> {
    const [expected, actual] = await Promise.all([
      scanAll(this.oracle.clients[client], options),
      scanAll(this.tested.clients[client], options),
    ]);
    if (expected !== actual) throw new Error(`SCAN ${show(options)}\n  expected ${expected}\n  got      ${actual}`);
  }

  /** Lets a key expire. The GET makes both servers delete it, so that their key counts agree again. */
  private async lapse(client: number, key: string, lifeMs: number): Promise<void> {
    await this.sameReplies(client, [['SET', key, 'short-lived', 'PX', String(lifeMs)]]);
    await waitForClock(Date.now() + lifeMs + 2);
    await this.sameReplies(client, [
      ['GET', key],
      ['EXISTS', key],
      ['PTTL', key],
    ]);
  }

  /** Compares the data. DUMP and RESTORE are slow, so they run only on the third of the keys that `turn` selects. */
  private async sameContents(turn: number): Promise<void> {
    let areSame = true;
    for (const database of ['0', '1', '2', '15']) {
      await this.sameReplies(0, [['SELECT', database], ...settled(['DBSIZE']), ['KEYS', '*']]);
      const keys = decodeReply(await this.oracle.clients[0].callRaw(['KEYS', '*'])) as string[];
      const looks = keys.flatMap((key) => [
        ['GET', key],
        ['LRANGE', key, '0', '-1'],
        ['ZRANGE', key, '0', '-1', 'WITHSCORES'],
        ['HGETALL', key],
        ['SMEMBERS', key],
        ['PTTL', key],
        ['OBJECT', 'ENCODING', key],
      ]);
      if (looks.length > 0) await this.sameReplies(0, looks);
      if (!this.agreement.sharesPayloads) continue;
      areSame = (await this.sameDigests(keys)) && areSame;
      await this.dumpedAndRestored(keys.filter((_, i) => i % 3 === turn % 3));
    }
    if (areSame && this.agreement.sharesPayloads) await this.sameReplies(0, [['DEBUG', 'DIGEST']]);
  }

  /** Returns false if computed scores differ in their last digit, in which case the digests may differ too. */
  private async sameDigests(keys: readonly string[]): Promise<boolean> {
    let areSame = true;
    const asked = keys.map((key) => ['DEBUG', 'DIGEST-VALUE', key]);
    const [expected, actual] = await Promise.all(
      [this.oracle, this.tested].map((side) => side.clients[0].pipelineRaw(asked)),
    );
    for (const [i, key] of keys.entries()) {
      if (expected[i].equals(actual[i])) continue;
      if (!(await this.scoresDiffer(key))) throw difference(asked[i], expected[i], actual[i]);
      areSame = false;
    }
    return areSame;
  }

  /** Checks that each server restores the dumps of the other to the same values. */
  private async dumpedAndRestored(keys: readonly string[]): Promise<void> {
    const clients = [this.oracle, this.tested].map((side) => side.clients[0]);
    for (const [from, to] of [clients, clients.toReversed()]) {
      const payloads = (await from.pipelineRaw(keys.map((key) => ['DUMP', key]))).map(dumpOf);
      const own = await from.pipelineRaw(
        keys.flatMap((key) => [
          ['COPY', key, RESTORED],
          // Remove the TTL, because the digest covers only whether there is one.
          ['PERSIST', RESTORED],
          ['DEBUG', 'DIGEST-VALUE', RESTORED],
          ['DEL', RESTORED],
        ]),
      );
      const others = await to.pipelineRaw(
        payloads.flatMap((payload) => [
          ['RESTORE', RESTORED, '0', payload],
          ['DEBUG', 'DIGEST-VALUE', RESTORED],
          ['DEL', RESTORED],
        ]),
      );
      keys.forEach((key, i) => {
        const [restored, actual] = others.slice(i * 3);
        const expected = own[i * 4 + 2];
        const isFine = restored.toString() === '+OK\r\n' && expected.equals(actual);
        if (!isFine) throw difference(['DUMP', key, restored.toString()], expected, actual);
      });
    }
  }

  private async scoresDiffer(key: string): Promise<boolean> {
    const [expected, actual] = await Promise.all(
      [this.oracle, this.tested].map((side) => side.clients[0].call('ZRANGE', key, '0', '-1', 'WITHSCORES')),
    );
    if (!Array.isArray(expected) || !Array.isArray(actual)) return false;
    const [left, right] = [expected.flat(), actual.flat()];
    return left.some((word, i) => i % 2 === 1 && Number(word) !== Number(right[i]));
  }
}

/** Returns the sorted, distinct elements of a full scan, or the error of the first call. */
async function scanAll(client: RespClient, options: Words): Promise<string> {
  const seen = new Set<string>();
  let cursor = '0';
  for (let calls = 0; calls < SCAN_LIMIT; calls++) {
    const reply: Reply = await client.call('SCAN', cursor, ...options);
    if (reply instanceof ReplyError) return reply.message;
    const [next, elements] = reply as [string, string[]];
    for (const element of elements) seen.add(element);
    if (next === '0') return show([...seen].sort());
    cursor = next;
  }
  throw new Error('SCAN does not end');
}

function show(words: Words): string {
  return words.map((text) => JSON.stringify(text.length > 80 ? `${text.slice(0, 77)}…` : text)).join(' ');
}

function difference(words: Words, expected: Buffer, actual: Buffer): Error {
  const text = (bytes: Buffer) => JSON.stringify(bytes.toString('latin1').slice(0, 400));
  return new Error(`${show(words)}\n  expected ${text(expected)}\n  got      ${text(actual)}`);
}
