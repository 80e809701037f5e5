/**
 * In one run, clients write, a fault occurs and is repaired, and more clients write. Then both servers must have the
 * same digest. If the master is unchanged, no write that it acknowledged may be lost. If the replica was promoted, no
 * write that the replica acknowledged may be lost.
 */
import { waitUntil } from '../../support/wait-until.ts';
import { eventually, haveSameDigest, TIMEOUT_MS } from './info-waits.ts';
import { BALLAST_KEYS, type Link, type Member, type ServerPair } from './server-pair.ts';
import { type Promised, UniqueWriter } from './unique-writer.ts';

const WRITERS = 2;
const DIGEST_EVERY_MS = 100;

export interface Fault<L extends Link> {
  readonly name: string;
  /** Selects diskless mode on both servers, for sending and for loading the snapshot. */
  readonly isDiskless: boolean;
  /** Injects the fault, and resolves when it has been repaired. */
  strike(pair: ServerPair<L>, writers: readonly UniqueWriter[]): Promise<void>;
}

export interface Outcome {
  /** The time from the repair until the digests are equal. */
  readonly healMs: number;
  readonly answered: number;
  /** The number of writes that a replaced master acknowledged but its replica never did. */
  readonly lost: number;
}

let writerCount = 0;

/** Starts the writers, and resolves when the replica has acknowledged a write of each. */
async function startWriters(master: Member): Promise<UniqueWriter[]> {
  const writers: UniqueWriter[] = [];
  for (let i = 0; i < WRITERS; i++) writers.push(new UniqueWriter(await master.connect(), `writer${writerCount++}`));
  await eventually('the replica acknowledges writes', () => writers.every(({ replicated }) => replicated > 0));
  return writers;
}

/** Waits until the master has acknowledged `count` more writes of each writer. */
export function moreWrites(writers: readonly UniqueWriter[], count: number): Promise<void> {
  const goals = writers.map(({ answered }) => answered + count);
  return eventually('writes go on', () => writers.every(({ answered }, at) => answered >= goals[at]));
}

/**
 * Throws unless the server's data is a past state of the master that contains all writes guaranteed by `promised`.
 * Returns how many acknowledged writes are missing.
 */
export async function checkData(
  { admin }: Member,
  writers: readonly UniqueWriter[],
  promised: Promised,
): Promise<number> {
  const found = await admin.must('EXISTS', ...BALLAST_KEYS);
  if (found !== BALLAST_KEYS.length) throw new Error(`only ${found} of ${BALLAST_KEYS.length} old keys exist`);
  let lost = 0;
  for (const writer of writers) lost += await writer.check(admin, promised);
  return lost;
}

async function run<L extends Link>(pair: ServerPair<L>, fault: Fault<L>, digestMs: number): Promise<Outcome> {
  const [sync, load] = fault.isDiskless ? ['yes', 'swapdb'] : ['no', 'disabled'];
  for (const member of [pair.master, pair.replica])
    await member.set({ 'repl-diskless-sync': sync, 'repl-diskless-load': load });
  const oldMaster = pair.master;
  const early = await startWriters(oldMaster);
  await fault.strike(pair, early);
  const healed = performance.now();
  const { master, replica } = pair;
  const late = await startWriters(master);
  const writers = [...early, ...late];
  await Promise.all(writers.map((writer) => writer.stop()));
  await waitUntil('equal digests', () => haveSameDigest(master.admin, replica.admin), digestMs, DIGEST_EVERY_MS);
  const healMs = performance.now() - healed;
  const lost = await checkData(master, early, master === oldMaster ? 'answered' : 'replicated');
  await checkData(master, late, 'answered');
  await master.admin.must('DEL', ...writers.flatMap(({ keys }) => keys));
  return { healMs, lost, answered: writers.reduce((sum, { answered }) => sum + answered, 0) };
}

/** Runs one fault. A thrown error includes the ends of both logs. */
export function runFault<L extends Link>(
  pair: ServerPair<L>,
  fault: Fault<L>,
  digestMs = TIMEOUT_MS,
): Promise<Outcome> {
  return run(pair, fault, digestMs).catch((cause: Error) => {
    throw new Error(`${fault.name}: ${cause.message}\n${pair.describe()}`, { cause });
  });
}
