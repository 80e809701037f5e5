/** Diagnoses a running server, or a trial server under full load. The rules are in src/diagnosis. */
import { setTimeout as pause } from 'node:timers/promises';
import { actualCompression, type CompressionAdvice } from '../../diagnosis/compression-advice.ts';
import { type Diagnosis, diagnose, diagnoseRefusal, withOwnWait } from '../../diagnosis/diagnose.ts';
import { estimateCompression } from '../../diagnosis/key-sample/compression-estimate.ts';
import type { ServerLink } from '../cli/server-link.ts';
import { renewData, type TestBed } from './comparison.ts';
import {
  askAll,
  askInfo,
  type InfoFields,
  ReplyError,
  type ServerAccess,
  withLink,
  withServer,
} from './server-questions.ts';
import { type Observation, watch } from './server-watch.ts';
import type { TrialSettings } from './trial-settings.ts';

export type DiagnosisReport = Diagnosis & Pick<Observation, 'notes'>;
/** `compression` is null if it is off and its gain is unknown. */
export type LiveReport = DiagnosisReport & { readonly compression: CompressionAdvice | null };

/**
 * The fraction of the run used for warm-up, during which the server JIT-compiles its code and distributes the
 * connections.
 */
const WARM_SHARE = 0.5;
/**
 * The fraction of the run between the two samples. It ends before the load does, because workers update some statistics
 * only ten times per second.
 */
const WATCH_SHARE = 0.4;

function reportOf({ before, after, notes }: Observation, generatorBusy?: number): DiagnosisReport {
  const diagnosis = diagnose(before, after, generatorBusy);
  if (diagnosis === null) throw new Error('the statistics were reset during the measurement');
  return { ...diagnosis, notes };
}

/** Adds the actual or estimated gain of compression. A failed estimate becomes a note, because the diagnosis stands. */
async function withCompression(report: DiagnosisReport, link: ServerLink, info: InfoFields): Promise<LiveReport> {
  const actual = actualCompression(info);
  // A server with another critical problem than a lack of memory may not answer reads, and needs no further load.
  const isFailing = report.problems.some(({ kind, severity }) => severity === 'critical' && kind !== 'writes-refused');
  if (actual !== null || isFailing || !info.has('string_compression')) return { ...report, compression: actual };
  try {
    return { ...report, compression: await estimateCompression((commands) => askAll(link, commands), info) };
  } catch (error) {
    const note = `The gain of compression was not estimated: ${(error as Error).message}`;
    return { ...report, compression: null, notes: [...report.notes, note] };
  }
}

/** Watches a server while `during` runs, for about `seconds`. Throws if the server is not Skein or refuses INFO. */
export function diagnoseLive(server: ServerAccess, seconds: number, during: () => Promise<unknown>) {
  const beganMs = performance.now();
  let watchedMs = 0;
  const timed = async () => {
    const fromMs = performance.now();
    await during();
    watchedMs = performance.now() - fromMs;
  };
  return withServer(server, async (link): Promise<LiveReport> => {
    if ((await askInfo(link, 'load')).size === 0)
      throw new Error('the server has no INFO load, so it is not Skein or is an older version. Try --record');
    const seen = await watch(link, seconds, timed);
    const report = withOwnWait(reportOf(seen), performance.now() - beganMs - watchedMs);
    return withCompression(report, link, seen.after.info);
  }).catch((error: Error): LiveReport => {
    const diagnosis = error instanceof ReplyError ? diagnoseRefusal(error.reply) : null;
    if (diagnosis === null) throw error;
    return { ...diagnosis, notes: [], compression: null };
  });
}

/** Starts a server with these settings, and loads it for about `ms`. */
export async function diagnoseTrial(bed: TestBed, settings: TrialSettings, ms: number): Promise<DiagnosisReport> {
  const { servers, generator, workload } = bed;
  try {
    const target = await servers.start(settings);
    await renewData(target, workload);
    const watching = withLink(target, async (link) => {
      await pause(WARM_SHARE * ms);
      return watch(link, (WATCH_SHARE * ms) / 1000, () => pause(WATCH_SHARE * ms));
    });
    const [run, seen] = await Promise.all([generator.measure(target, workload, ms, WARM_SHARE * ms), watching]);
    // The generator's own INFO connection must not count as a client.
    const [before, after] = [seen.before, seen.after].map((sample) => ({ ...sample, clients: workload.clients }));
    return reportOf({ ...seen, before, after }, run.generatorBusy);
  } finally {
    await servers.stopAll();
  }
}
