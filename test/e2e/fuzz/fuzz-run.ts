/**
 * One run of the fuzzer: servers with random settings, and rounds of random commands. The data is compared after each
 * round, because later writes would hide a difference. The seed decides settings and commands; the clock and the
 * choices of the server (SPOP) still vary.
 */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DurabilityRules } from '../../../src/engine/api/rules/durability-rules.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil, within } from '../../support/wait-until.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { CommandGenerator } from './command-generator.ts';
import { type DataItems, differencesOf, readData } from './data-digests.ts';
import { ORACLES, type Oracle, type OracleName, type Program } from './oracles.ts';
import { END_OF_ROUND, roundSettings, type Settings } from './random-settings.ts';
import { RoundSteps, type Step } from './round-steps.ts';
import { collectPayloads, type Words } from './sample-keys.ts';

export interface FuzzOptions {
  readonly oracle: OracleName;
  readonly seed: number;
  readonly rounds: number;
  readonly program?: Program;
}

/** A repair or a stopped replica keeps the servers alive, but still means that a record was wrong. */
const FAILURE_IN_INFO = /^(raft_repairs:[1-9].*|master_apply_error:.*)$/m;
const FAILURE_IN_LOG = /^.*(BUG|CRITICAL).*$/m;
const CONCERNS_ALL_KEYS = /^(SELECT|CONFIG|SWAPDB|FLUSHDB|FLUSHALL|DEBUG|BGREWRITEAOF)$/;
const ROUND_MARKER = 'round';
const MAX_SHOWN_LINES = 60;
const MAX_SHOWN_WORD = 100;

class DataDiffers extends Error {
  keys: string[] = [];
}

/**
 * Runs the fuzzer, and returns the number of commands sent and the settings of the server. Throws an error that says
 * how to repeat the run and what led to the failure.
 */
export async function fuzz(options: FuzzOptions): Promise<{ commands: number; settings: Settings }> {
  const run = new FuzzRun(options);
  try {
    return { commands: await run.run(), settings: run.oracle.settings };
  } catch (cause) {
    throw new Error(run.report(cause as Error), { cause });
  } finally {
    await run.stop();
  }
}

class FuzzRun {
  private readonly options: FuzzOptions;
  private readonly choice: SeededChoice;
  readonly oracle: Oracle;
  /** Everything that was sent and done, in order. Notes begin with `#`. */
  private readonly transcript: Words[] = [];
  private readonly clients: RespClient[] = [];
  private round = 0;
  private roundStart = 0;

  constructor(options: FuzzOptions) {
    this.options = options;
    this.choice = new SeededChoice(options.seed);
    const note = (text: string): void => void this.transcript.push(['#', text]);
    this.oracle = new ORACLES[options.oracle](options.seed, this.choice, options.program ?? { command: SKEIN }, note);
  }

  async run(): Promise<number> {
    const { choice, oracle } = this;
    await oracle.start();
    this.transcript.push(['#', JSON.stringify(oracle.settings)]);
    const first = await this.connect(oracle.primary);
    await this.configure(first, END_OF_ROUND);
    const payloads = await collectPayloads((words) => first.must(...words));
    const rounds = new RoundSteps(choice, new CommandGenerator(choice, payloads));
    for (this.round = 1; this.round <= this.options.rounds; this.round++) {
      this.roundStart = this.transcript.length;
      const steps = rounds.next();
      steps.splice(choice.between(0, steps.length), 0, { commands: oracle.events() });
      await within('the replies of the round', this.send(steps), 2 * TIMEOUT_MS);
      await this.compare();
      for (const client of this.clients.splice(0)) client.close();
      await oracle.prepareNextRound();
    }
    return this.transcript.filter(([first]) => first !== '#').length;
  }

  async stop(): Promise<void> {
    for (const client of this.clients) client.close();
    await this.oracle.stop();
  }

  private async connect(server: ServerProcess, resp: 2 | 3 = 3): Promise<RespClient> {
    const client = await server.connect(resp);
    this.clients.push(client);
    return client;
  }

  private async configure(client: RespClient, settings: Settings): Promise<void> {
    const words = ['CONFIG', 'SET', ...Object.entries(settings).flat()];
    this.transcript.push(words);
    await client.must(...words);
  }

  private async send(steps: readonly Step[]): Promise<void> {
    const { choice, oracle } = this;
    const client = await this.connect(oracle.primary, choice.one([2, 3] as const));
    await this.configure(client, roundSettings(choice));
    const replies: Promise<Buffer>[] = [];
    for (const { commands, blocks } of steps) {
      if (blocks) {
        await Promise.all(replies);
        await this.sendBlocking(commands, client);
      } else {
        this.transcript.push(...commands);
        replies.push(...client.pipelineEach(commands));
      }
    }
    const bug = (await Promise.all(replies)).find((reply) => reply.includes('internal error'));
    if (bug !== undefined) throw new Error(`a command answered ${bug.toString('latin1', 0, 500)}`);
    await this.configure(client, END_OF_ROUND);
    await client.must('SELECT', this.oracle.databases - 1);
    await client.must('SET', ROUND_MARKER, this.round);
  }

  /** Returns when the command has a reply or is blocked. Its connection stays open until the round ends. */
  private async sendBlocking(commands: readonly Words[], observer: RespClient): Promise<void> {
    this.transcript.push(['(another-client)', ...commands.at(-1)!]);
    const client = await this.connect(this.oracle.primary);
    const id = String(await client.must('CLIENT', 'ID'));
    let hasEnded = false;
    const end = (): void => {
      hasEnded = true;
    };
    client.pipelineRaw(commands).then(end, end);
    const isBlocked = async () => / flags=\w*b/.test(String(await observer.must('CLIENT', 'LIST', 'ID', id)));
    await waitUntil('a reply or a blocked client', async () => (await isBlocked()) || hasEnded, TIMEOUT_MS, 1);
  }

  private async compare(): Promise<void> {
    const { oracle } = this;
    const all = await readData(await this.connect(oracle.primary), oracle.databases);
    await this.checkHealth();
    for await (const { server, durabilityRule } of oracle.copies()) {
      const found = await readData(await this.caughtUp(server), oracle.databases);
      const differences = differencesOf(journalledItems(all, durabilityRule), found);
      if (differences.length === 0) continue;
      const texts = differences.slice(0, 5).map(({ text }) => text);
      const error = new DataDiffers(`the data differs:\n${texts.join('\n')}`);
      error.keys = differences.map(({ key }) => key);
      throw error;
    }
    await this.checkHealth();
  }

  /** Waits until the copy has applied the whole round. Returns a connection that reads the copy's local data. */
  private async caughtUp(copy: ServerProcess): Promise<RespClient> {
    const client = await this.connect(copy);
    if (this.options.oracle === 'raft') await client.must('CLIENT', 'CONSISTENCY', 'STALE', 3_600_000);
    await client.must('SELECT', this.oracle.databases - 1);
    const primary = await this.connect(this.oracle.primary);
    await primary.must('SELECT', this.oracle.databases - 1);
    // DEBUG is never forwarded to the leader.
    const marker = async (at: RespClient) => String(await at.call('DEBUG', 'DIGEST-VALUE', ROUND_MARKER));
    const wanted = await marker(primary);
    await waitUntil('the copy has the end of the round', async () => {
      if ((await marker(client)) === wanted) return true;
      await this.checkHealth();
      return false;
    });
    return client;
  }

  private async checkHealth(): Promise<void> {
    for (const server of this.oracle.processes) {
      if (!server.running) throw new Error(`the process on port ${server.port} has ended`);
      const client = await server.connect();
      const info = await client.must('INFO', 'replication', 'raft').finally(() => client.close());
      const failure = FAILURE_IN_INFO.exec(String(info)) ?? FAILURE_IN_LOG.exec(server.log());
      if (failure !== null) throw new Error(`the server on port ${server.port} reports ${failure[0]}`);
    }
  }

  /**
   * Shows the commands of the last round that name a key that differs, or else the logs. The whole transcript goes to a
   * file.
   */
  report(error: Error): string {
    const { oracle, seed } = this.options;
    const file = join(mkdtempSync(join(tmpdir(), 'skein-fuzz-')), 'transcript.jsonl');
    writeFileSync(file, this.transcript.map((words) => `${JSON.stringify(words)}\n`).join(''));
    const keys = error instanceof DataDiffers ? error.keys.slice(0, 1) : [];
    const matters = (words: Words): boolean =>
      words[0] === '#' || words.some((word) => keys.includes(word) || CONCERNS_ALL_KEYS.test(word));
    const commands = this.transcript.slice(this.roundStart).filter(matters).slice(-MAX_SHOWN_LINES);
    const logs = this.oracle.processes.map((server) => `--- port ${server?.port}\n${server?.log().slice(-1500)}`);
    return [
      `Round ${this.round} with the oracle "${oracle}": ${error.message}`,
      `Repeat it: FUZZ_SEED=${seed} FUZZ_ROUNDS=${this.round} npx vitest run test/e2e/fuzz/records -t ${oracle}`,
      `Settings: ${JSON.stringify(this.oracle.settings)}`,
      `All commands: ${file}`,
      ...(keys.length > 0 ? commands.map(showCommand) : logs),
    ].join('\n');
  }
}

function journalledItems(items: DataItems, rule: string): DataItems {
  const rules = new DurabilityRules(rule);
  return new Map(
    [...items].filter(([, { db, key }]) => db < 0 || !rules.isNone(db, Buffer.from(key, 'latin1'), 0, key.length)),
  );
}

function showCommand(words: Words): string {
  const shortened = words.map((word) => (word.length > MAX_SHOWN_WORD ? `${word.slice(0, 12)}…` : word));
  const quoted = shortened.map((word) => (/^[!-~]+$/.test(word) ? word : JSON.stringify(word)));
  return quoted.join(' ').slice(0, 700);
}
