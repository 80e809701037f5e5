/**
 * A replica accepts whatever its master accepted: Redis 8.8 and Valkey 9.1 get random commands, also with odd and
 * surplus arguments, and the Skein that follows must have the same data after each round.
 *
 *   FUZZ_SECONDS=3600 npm run test:long -- fuzz-masters -t redis-8.8        or valkey-9.1
 */
import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { seedOf } from '../../support/property-seed.ts';
import { ConnectionLost, type RespClient } from '../../support/resp-client.ts';
import { type ReferenceName, referenceServer, SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, waitUntil, within } from '../../support/wait-until.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { untilShown } from '../replication/info-waits.ts';
import { infoField } from '../replication/scripted-master.ts';
import { DATABASES } from './argument-values.ts';
import { differencesOf, readPortableData } from './data-digests.ts';
import { OddCommandGenerator } from './odd-commands.ts';
import { RoundSteps, type Step } from './round-steps.ts';
import { collectPayloads, type Words } from './sample-keys.ts';

/** With 0 there is one run. Otherwise runs with the next seeds follow until the time is over. */
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 0);
const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? (SECONDS > 0 ? 300 : 20));
const SEED = seedOf('FUZZ_SEED');
const OPTIONS = {
  databases: DATABASES,
  'enable-debug-command': 'yes',
  'proto-max-bulk-len': '1mb',
  'repl-diskless-sync-delay': 0,
  'sanitize-dump-payload': 'yes',
};

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/** Sends a round, and ends the clients that are still blocked. */
async function send(master: ServerProcess, client: RespClient, steps: readonly Step[]): Promise<void> {
  const replies: Promise<Buffer>[] = [];
  for (const { commands, blocks } of steps) {
    if (!blocks) replies.push(...client.pipelineEach(commands));
    else {
      await Promise.all(replies.splice(0));
      const other = await master.connect();
      // The end of the round closes this connection.
      other.pipelineRaw(commands).catch(() => {});
    }
  }
  await Promise.all(replies);
  await client.must('CLIENT', 'KILL', 'TYPE', 'normal');
}

/** Returns what is wrong with the replica once it has all commands of the master. */
async function problemsOf(atMaster: RespClient, atReplica: RespClient): Promise<string[]> {
  const expected = await readPortableData(atMaster, DATABASES);
  const offset = Number(await infoField(atMaster, 'master_repl_offset'));
  let error: string | undefined;
  const hasEnded = async (): Promise<boolean> => {
    error = await infoField(atReplica, 'master_apply_error');
    return error !== undefined || Number(await infoField(atReplica, 'slave_repl_offset')) >= offset;
  };
  await waitUntil('the end of the round at the replica', hasEnded, TIMEOUT_MS, 1);
  if (error !== undefined) return [`the replica has stopped: ${error}`];
  return differencesOf(expected, await readPortableData(atReplica, DATABASES)).map(({ text }) => text);
}

function report(name: ReferenceName, seed: number, round: number, problems: string[], transcript: Words[]): string {
  const file = join(mkdtempSync(join(tmpdir(), 'skein-fuzz-')), 'transcript.jsonl');
  writeFileSync(file, transcript.map((words) => `${JSON.stringify(words)}\n`).join(''));
  const replay = `FUZZ_SEED=${seed} FUZZ_ROUNDS=${round} npx vitest run test/e2e/fuzz/peer-masters -t ${name}`;
  return [...problems.slice(0, 3), `Repeat it: ${replay}`, `All commands: ${file}`].join('\n');
}

/** Runs one seed with new servers. Returns the number of commands, and the report of a failure or null. */
async function fuzzMaster(name: ReferenceName, seed: number): Promise<{ commands: number; failure: string | null }> {
  const master = await servers.start({ command: referenceServer(name)!, options: OPTIONS });
  const skeinOptions = { replicaof: ['127.0.0.1', master.port], workers: 1, shards: 2 };
  const replica = await servers.start({ command: SKEIN, options: OPTIONS, skeinOptions });
  const [atMaster, atReplica] = [await master.connect(3), await replica.connect(3)];
  await untilShown(atReplica, /master_link_status:up/);
  const choice = new SeededChoice(seed);
  const payloads = await collectPayloads((words) => atMaster.call(...words));
  const names = ((await atMaster.must('COMMAND', 'LIST')) as string[]).map((one) => one.toLowerCase());
  // The peer has no payload for the samples of modules that it lacks.
  const values = payloads.values.filter((payload) => payload !== 'null');
  const rounds = new RoundSteps(choice, new OddCommandGenerator(choice, { ...payloads, values }, new Set(names)));
  const transcript: Words[] = [];
  for (let round = 1; round <= ROUNDS; round++) {
    const steps = rounds.next();
    transcript.push(...steps.flatMap(({ commands }) => commands));
    try {
      await within('the replies of the round', send(master, atMaster, steps), TIMEOUT_MS);
      const problems = await problemsOf(atMaster, atReplica);
      if (problems.length > 0)
        return { commands: transcript.length, failure: report(name, seed, round, problems, transcript) };
    } catch (error) {
      // Some arguments crash the peer. That ends the run, but says nothing about the replica.
      if (
        !(error instanceof ConnectionLost) ||
        !(await atMaster.call('PING').then(
          () => false,
          () => true,
        ))
      )
        throw new Error(report(name, seed, round, [String(error)], transcript), { cause: error });
      console.log(`${name} has crashed in round ${round} of the seed ${seed}`);
      break;
    }
  }
  return { commands: transcript.length, failure: null };
}

for (const name of ['redis-8.8', 'valkey-9.1'] as const) {
  test.runIf(referenceServer(name))(
    `a replica has the data of its master after odd commands: ${name}`,
    async () => {
      const endMs = performance.now() + SECONDS * 1000;
      let [seed, total] = [SEED, 0];
      do {
        const { commands, failure } = await fuzzMaster(name, seed++);
        await servers.removeAll();
        // A long run goes on, so that it shows all its findings.
        expect.soft(failure === null, failure ?? '').toBe(true);
        total += commands;
      } while (performance.now() < endMs);
      if (SECONDS > 0) console.log(`${name}: ${total} commands, seeds ${SEED} to ${seed - 1}`);
      expect(total).toBeGreaterThan(50 * ROUNDS);
    },
    (SECONDS + 600) * 1000,
  );
}
