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
import { type ReferenceName, referenceServer } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS, within } from '../../support/wait-until.ts';
import { SeededChoice } from '../differential/seeded-choice.ts';
import { OddCommandGenerator } from './odd-commands.ts';
import { PeerGroup } from './peer-group.ts';
import { RoundSteps, type Step } from './round-steps.ts';
import { collectPayloads, type Words } from './sample-keys.ts';

/** With 0 there is one run. Otherwise runs with the next seeds follow until the time is over. */
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 0);
const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? (SECONDS > 0 ? 300 : 20));
const ROUNDS_PER_FULL_SYNC = 15;
const SEED = seedOf('FUZZ_SEED');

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

function report(name: ReferenceName, seed: number, problems: string[], rounds: Words[][], stream: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-fuzz-'));
  const lines = rounds.flatMap((round) => [...round.map((words) => JSON.stringify(words)), '']);
  writeFileSync(join(directory, 'transcript.jsonl'), lines.join('\n'));
  writeFileSync(join(directory, 'stream.txt'), stream);
  const replay = `FUZZ_SEED=${seed} FUZZ_ROUNDS=${rounds.length} npx vitest run test/e2e/fuzz/peer-masters -t ${name}`;
  const files = `All commands, and the replication stream of the last round: ${directory}`;
  return [...problems.slice(0, 3), `Repeat it: ${replay}`, files].join('\n');
}

async function roundsFor(name: ReferenceName, atMaster: RespClient, seed: number): Promise<RoundSteps> {
  const choice = new SeededChoice(seed);
  const payloads = await collectPayloads((words) => atMaster.call(...words));
  const names = ((await atMaster.must('COMMAND', 'LIST')) as string[]).map((one) => one.toLowerCase());
  // The peer has no payload for the samples of modules that it lacks.
  const values = payloads.values.filter((payload) => payload !== 'null');
  return new RoundSteps(choice, new OddCommandGenerator(choice, { ...payloads, values }, name, new Set(names)));
}

/** Runs one seed with new servers. Returns the number of commands, and the report of a failure or null. */
async function fuzzMaster(name: ReferenceName, seed: number): Promise<{ commands: number; failure: string | null }> {
  const group = await PeerGroup.start(servers, name);
  const { master, atMaster } = group;
  const generator = await roundsFor(name, atMaster, seed);
  const rounds: Words[][] = [];
  const reportOf = (problems: string[]): string => report(name, seed, problems, rounds, group.stream);
  const result = (failure: string | null) => ({ commands: rounds.flat().length, failure });
  while (rounds.length < ROUNDS) {
    const steps = generator.next();
    rounds.push(steps.flatMap(({ commands }) => commands));
    try {
      await group.beginRound();
      await within('the replies of the round', send(master, atMaster, steps), TIMEOUT_MS);
      const { problems, peerDefects, hasStopped } = await group.compare(rounds.length % ROUNDS_PER_FULL_SYNC === 0);
      if (problems.length > 0) return result(reportOf(problems));
      if (peerDefects.length === 0) continue;
      console.log(
        `${name} differs from its own replica in round ${rounds.length} of the seed ${seed}: ${peerDefects[0]}`,
      );
      if (hasStopped) break;
      await atMaster.must('FLUSHALL');
    } catch (error) {
      // Some arguments crash the peer. That ends the run, but says nothing about the replica.
      if (!(error instanceof ConnectionLost && (await group.hasPeerCrashed())))
        throw new Error(reportOf([String(error)]), { cause: error });
      console.log(`${name} has crashed in round ${rounds.length} of the seed ${seed}`);
      break;
    }
  }
  return result(null);
}

for (const name of ['redis-8.8', 'valkey-9.1'] as const) {
  test.runIf(referenceServer(name))(
    `a replica has the data of its master after commands with unusual arguments: ${name}`,
    async () => {
      const endMs = performance.now() + SECONDS * 1000;
      let [seed, total] = [SEED, 0];
      do {
        const { commands, failure } = await fuzzMaster(name, seed++);
        await servers.removeAll();
        // A long run goes on, so that it shows all its findings.
        if (failure !== null && SECONDS > 0) console.log(failure);
        expect.soft(failure === null, failure ?? '').toBe(true);
        total += commands;
      } while (performance.now() < endMs);
      if (SECONDS > 0) console.log(`${name}: ${total} commands, seeds ${SEED} to ${seed - 1}`);
      expect(total).toBeGreaterThan(50 * ROUNDS);
    },
    (SECONDS + 600) * 1000,
  );
}
