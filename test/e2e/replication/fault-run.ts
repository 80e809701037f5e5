/**
 * One run: clients write, a fault strikes and is healed, more clients write. Then both servers must have the same digest. If the master is
 * still the same, no answered write may be lost; if the replica was promoted, none that it had acknowledged.
 */
import { waitUntil } from '../../support/wait-until.ts';
import { eventually, haveSameDigest, TIMEOUT_MS } from './info-waits.ts';
import { BALLAST_KEYS, type Link, type Member, type ServerPair } from './server-pair.ts';
import { type Promised, UniqueWriter } from './unique-writer.ts';

const WRITERS = 2;
const DIGEST_EVERY_MS = 100;

export interface Fault<L extends Link> {
  readonly name: string;
  /** Of both servers, for the master's sending and the replica's loading. */
  readonly isDiskless: boolean;
  /** Resolves when it has healed what it broke. */
  strike(pair: ServerPair<L>, writers: readonly UniqueWriter[]): Promise<void>;
}

export interface Outcome {
  /** From healing to equal digests. */
  readonly healMs: number;
  readonly answered: number;
  /** Answered by a master that was replaced, and never acknowledged by its replica. */
  readonly lost: number;
}

let writerCount = 0;

/** Resolves when the replica has acknowledged a write of each. */
async function startWriters(master: Member): Promise<UniqueWriter[]> {
  const writers: UniqueWriter[] = [];
  for (let i = 0; i < WRITERS; i++) writers.push(new UniqueWriter(await master.connect(), `writer${writerCount++}`));
  await eventually('the replica acknowledges writes', () => writers.every(({ replicated }) => replicated > 0));
  return writers;
}

/** Waits until the master has answered `count` more writes of each. */
export function moreWrites(writers: readonly UniqueWriter[], count: number): Promise<void> {
  const goals = writers.map(({ answered }) => answered + count);
  return eventually('writes go on', () => writers.every(({ answered }, at) => answered >= goals[at]));
}

/** Throws unless the server has a state that the master once had, with all promised writes. Returns how many answered writes it lacks. */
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

/** An error has the ends of both logs. */
export function runFault<L extends Link>(
  pair: ServerPair<L>,
  fault: Fault<L>,
  digestMs = TIMEOUT_MS,
): Promise<Outcome> {
  return run(pair, fault, digestMs).catch((cause: Error) => {
    throw new Error(`${fault.name}: ${cause.message}\n${pair.describe()}`, { cause });
  });
}
