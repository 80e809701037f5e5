/**
 * `skein migrate`: checks the servers, copies the data, compares it, and hands over. README.md describes the order of
 * the steps, and why killing the tool at any step loses no data.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { UsageError } from '../cli/option-values.ts';
import { showLines, showProgress, showSentences } from '../tune/tune-screen.ts';
import { KeyValues } from './key-values.ts';
import { MemorySurvey } from './memory-need.ts';
import { MIGRATE_USAGE, type MigrateOptions, parseMigrateOptions } from './migrate-options.ts';
import { isConfirmed, say } from './migrate-screen.ts';
import { Omissions } from './omissions.ts';
import { MigrateError, Peer } from './peer.ts';
import { isFollowing, planReplica, type ReplicaPlan, sourceAddress } from './replica-plan.ts';
import { CannotFollowError, ReplicaTransfer } from './replica-transfer.ts';
import { ScanTransfer } from './scan-transfer.ts';
import {
  clockLeadMs,
  describeServer,
  notesForOperator,
  surveyKeys,
  unfitServers,
  unfitTarget,
} from './server-survey.ts';
import { surveyState } from './state-transfer.ts';
import type { Transfer } from './transfer.ts';
import { FINAL_PAUSE_HOURS, WritePause } from './write-pause.ts';

const KEEP_AWAKE_MS = 1000;

/** Runs `skein migrate`, and returns the exit status. */
export async function runMigrate(args: readonly string[]): Promise<number> {
  try {
    if (args.includes('--help') || args.includes('-h')) process.stdout.write(MIGRATE_USAGE);
    else await migrate(parseMigrateOptions(args, process.env));
    return 0;
  } catch (error) {
    if (!(error instanceof UsageError || error instanceof MigrateError)) throw error;
    showProgress('');
    process.stderr.write(`${error.message}${error instanceof UsageError ? ' See skein migrate --help.' : ''}\n`);
    return 1;
  }
}

async function migrate(options: MigrateOptions): Promise<void> {
  const secrets = [options.from.password, options.to.password];
  const source = await Peer.open('source', options.from, secrets);
  const target = await Peer.open('target', options.to, secrets);
  showLines('Servers', [`Source: ${await describeServer(source)}`, `Target: ${await describeServer(target)}`]);
  refuse(await unfitServers(source, target));
  const leads = [await clockLeadMs(source), await clockLeadMs(target)];
  const values = new KeyValues(source, target, new Omissions(options), Math.max(...leads), options.aliases);
  showSentences('Notes', await notesForOperator(source, target, Math.abs(leads[0] - leads[1])));
  const chosen = await chooseTransfer(values, options);
  if (options.onlyChecks) {
    values.omissions.list();
    return say('No obstacles found. Nothing was changed.');
  }
  const transfer = await prepared(chosen, values, options);
  values.omissions.list();
  refuseNewOmissions(values);
  if (options.handsOver || (await confirmWithKeepAlive(values))) await handOver(transfer, values, options);
  else say(transfer.interim);
}

/** Completes the preflight checks and chooses the transfer method. Throws if there is any obstacle. */
async function chooseTransfer(values: KeyValues, options: MigrateOptions): Promise<Transfer> {
  const { source, target } = values;
  const resumes = isFollowing(target, await sourceAddress(source, target, options));
  const memory = new MemorySurvey(source, target);
  const obstacles = [...(await unfitTarget(source, target, options, resumes)), ...(await surveyKeys(values, memory))];
  const fit = await memory.findings();
  showSentences('Memory', fit.notes);
  obstacles.push(...fit.obstacles);
  const plan = await choosePlan(values, options);
  if (typeof plan === 'string' && options.method === 'replica')
    obstacles.push(`The replica method is not possible: ${plan}.`);
  if (typeof plan === 'string' && resumes)
    obstacles.push('The target is a replica. To use the scan method, send it REPLICAOF NO ONE.');
  // The timeout is invalid on purpose. The error tells whether the command is allowed.
  const [refusal] = await source.tryAll([['CLIENT', 'PAUSE', 'no-timeout', 'WRITE']]);
  if (options.pauses && !refusal.text.includes('not an integer'))
    obstacles.push('The source forbids CLIENT PAUSE. Add --no-pause, and stop its writers before the hand-over.');
  await surveyState(values);
  showSentences('Method', [
    typeof plan === 'string'
      ? `scan, because ${plan}. During the hand-over, writes wait until all keys are compared.`
      : `replica: the target ${resumes ? 'keeps replicating from' : 'will replicate from'} ${plan.host}:${plan.port}.`,
  ]);
  refuse([...obstacles, ...values.omissions.obstacles()]);
  return typeof plan === 'string' ? new ScanTransfer(values, options.replaces) : new ReplicaTransfer(values, plan);
}

/** Returns the plan for the replica method, or the reason for using the scan method. */
async function choosePlan(values: KeyValues, options: MigrateOptions): Promise<ReplicaPlan | string> {
  if (options.method === 'scan') return 'you have chosen it';
  if (values.unknownEncoding === null) return planReplica(values.source, values.target, options);
  return `a replica could not read the encoding of ${values.unknownEncoding}. Such values are read with ordinary commands`;
}

/**
 * Prepares the transfer and returns it. A snapshot or the replication stream can contain opcodes and commands that the
 * DUMP-based checks cannot detect. If the target cannot apply them, falls back to the scan method, unless the operator
 * specified --method.
 */
async function prepared(transfer: Transfer, values: KeyValues, { method }: MigrateOptions): Promise<Transfer> {
  try {
    await transfer.prepare();
    return transfer;
  } catch (error) {
    if (!(error instanceof CannotFollowError) || method !== null) throw error;
    say(
      `${error.message} Falling back to the scan method: during the hand-over, writes wait until all keys are compared.`,
    );
  }
  await transfer.release();
  const scan = new ScanTransfer(values, true);
  await scan.prepare();
  return scan;
}

function refuse(obstacles: readonly string[]): void {
  showSentences('Obstacles', obstacles);
  if (obstacles.length > 0) throw new MigrateError('Nothing was changed.');
}

function refuseNewOmissions({ omissions }: KeyValues): void {
  const obstacles = omissions.obstacles();
  if (obstacles.length > 0) throw new MigrateError(obstacles.join('\n'));
}

/**
 * Asks whether to hand over, and pings both servers while waiting. The answer may take hours, and the `timeout` setting
 * closes idle connections.
 */
async function confirmWithKeepAlive({ source, target }: KeyValues): Promise<boolean> {
  const answer = isConfirmed('Pause the writes at the source and hand over now?');
  for (;;) {
    const outcome = await Promise.race([answer, pause(KEEP_AWAKE_MS, null)]);
    if (outcome !== null) return outcome;
    await Promise.all([source.ask('PING'), target.ask('PING')]);
  }
}

async function handOver(transfer: Transfer, values: KeyValues, { pauses }: MigrateOptions): Promise<void> {
  const writes = new WritePause(await values.source.openSecondConnection(), pauses);
  const begunMs = performance.now();
  say(pauses ? 'Pausing the writes at the source.' : 'The source must not receive any writes from now on.');
  try {
    await writes.begin();
    await transfer.complete().catch(async (error: unknown) => {
      // If the source accepted a write, report that instead, because it is the cause of the difference.
      await writes.verify();
      throw error;
    });
    refuseNewOmissions(values);
    await writes.verify();
    await transfer.release();
    await writes.keep();
  } catch (error) {
    await writes.end().catch((second: Error) => say(`The source may still be paused. ${second.message}`));
    say('Not handed over. Keep the clients at the source.');
    throw error;
  }
  values.omissions.list();
  const { host, port } = values.target.endpoint;
  say(
    `Handed over in ${((performance.now() - begunMs) / 1000).toFixed(1)} s. Point the clients to ${host}:${port} now.`,
  );
  if (pauses)
    say(
      `Writes at the source stay paused for ${FINAL_PAUSE_HOURS} hours, or until it is restarted or receives CLIENT UNPAUSE. Its data is unchanged.`,
    );
}
