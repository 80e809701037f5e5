/** The program `skein tune`. */

import { constants } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import type { CompressionAdvice } from '../../diagnosis/compression-advice.ts';
import { statusHeadline } from '../../diagnosis/diagnose.ts';
import { alertOf, SCOPE } from '../../diagnosis/problems/problems.ts';
import { systemFiles } from '../../env/files.ts';
import { askPassword } from '../cli/ask-password.ts';
import type { CliOptions } from '../cli/cli-options.ts';
import { systemReason, UsageError } from '../cli/option-values.ts';
import { describeAddress } from '../cli/server-link.ts';
import { compareSettings, minTrialMs, type TestBed } from './comparison.ts';
import { type DiagnosisReport, diagnoseLive, diagnoseTrial } from './diagnose-server.ts';
import { LoadGenerator } from './load-generator.ts';
import { keysThatFit, watchFreeSpace } from './machine-capacity.ts';
import { adviceFor, factLines, type MachineFacts, machineFacts } from './machine-facts.ts';
import { record } from './recorder.ts';
import { gapsOf, type Recording, readRecording, saveRecording } from './recording.ts';
import { type Findings, maxServers, type SearchPlan, searchSettings } from './settings-search.ts';
import { TrialServers } from './trial-servers.ts';
import { durabilityLines } from './trial-settings.ts';
import { parseTuneOptions, type TuneOptions } from './tune-options.ts';
import { aligned, configLines, doubtsOf, durabilityNotes, trialCells, winnerText } from './tune-report.ts';
import { showLines, showProgress, showSentences } from './tune-screen.ts';
import { TUNE_USAGE } from './tune-usage.ts';
import { DEFAULT_WORKLOAD, workloadText } from './workload.ts';

/**
 * The fraction of the time budget for the final run that finds the bottleneck. That run gets at least MIN_LIMIT_MS, so
 * that the workers can distribute the load.
 */
const LIMIT_SHARE = 0.05;
const MIN_LIMIT_MS = 3000;
const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;
/** The exit status of --live. 1 means that there is no diagnosis, and 2 is a usage error. */
const EXIT_STATUS = { 'no-known-problem': 0, warning: 3, critical: 4 } as const;

class Interrupted extends Error {
  readonly status: number;

  constructor(signal: NodeJS.Signals, message = 'interrupted. The trial servers and their files were removed') {
    super(message);
    this.status = 128 + constants.signals[signal];
  }
}

/** Runs the tuner, and returns the exit status. `main` is the entry file of the server. */
export async function runTune(args: string[], main: string): Promise<number> {
  try {
    const options = parseTuneOptions(args);
    if (options.showsHelp) process.stdout.write(TUNE_USAGE);
    else if (options.liveServer !== undefined) return await showLive(options.liveServer, options);
    else if (options.machineOnly) await withServers(main, options.dir, (servers) => showMachine(servers, options));
    else if (options.saveTo !== undefined) await save(options, options.saveTo);
    else {
      const recording = await showWorkload(options);
      await withServers(main, options.dir, (servers) => tune(servers, recording, options));
    }
    return 0;
  } catch (error) {
    showProgress('');
    const isUsage = error instanceof UsageError;
    process.stderr.write(`skein tune: ${(error as Error).message}${isUsage ? '\nSee skein tune --help' : ''}\n`);
    return error instanceof Interrupted ? error.status : isUsage ? 2 : 1;
  }
}

/**
 * Runs `observer` against the operator's server. A signal aborts only the wait, so that the observer can still clean
 * up.
 */
async function observe<T>(
  verb: string,
  server: CliOptions,
  seconds: number,
  observer: (server: CliOptions, seconds: number, wait: () => Promise<void>) => Promise<T>,
): Promise<T> {
  if (server.asksPassword) server.password = await askPassword();
  const address = describeAddress(server);
  showProgress(`Watching ${address} for ${seconds} s`);
  const stop = new AbortController();
  const interrupt = (signal: NodeJS.Signals) => stop.abort(new Interrupted(signal, 'interrupted'));
  for (const signal of STOP_SIGNALS) process.once(signal, interrupt);
  try {
    const result = await observer(server, seconds, () => pause(1000 * seconds, undefined, { signal: stop.signal }));
    stop.signal.throwIfAborted();
    return result;
  } catch (error) {
    throw stop.signal.reason ?? new Error(`cannot ${verb} ${address}: ${(error as Error).message}`);
  } finally {
    for (const signal of STOP_SIGNALS) process.off(signal, interrupt);
  }
}

/** Diagnoses the operator's server, and returns the exit status. */
async function showLive(server: CliOptions, { seconds, printsJson }: TuneOptions): Promise<number> {
  const report = await observe('watch', server, seconds, diagnoseLive);
  showProgress('');
  if (printsJson) process.stdout.write(`${JSON.stringify(report)}\n`);
  else {
    process.stdout.write(`${statusHeadline(report)}\n\n`);
    if (report.problems.length === 0) showSentences('What was checked', SCOPE);
    for (const { kind, severity, evidence, nextStep } of report.problems)
      showSentences(`${kind} (${severity})`, [evidence, `Next step: ${nextStep}`, `Runbook: ${alertOf(kind)}`]);
    showCompression(report.compression);
    showLimit(report);
  }
  return EXIT_STATUS[report.status];
}

function showCompression(advice: CompressionAdvice | null): void {
  if (advice === null) return;
  const { status, evidence, nextStep } = advice;
  showSentences(`Compression (${status})`, [evidence, ...(nextStep === null ? [] : [`Next step: ${nextStep}`])]);
}

function showLimit({ limit, evidence, notes }: DiagnosisReport): void {
  if (limit !== null) showSentences(limit.headline, [limit.reason, `Next step: ${limit.nextStep}`]);
  showSentences('Evidence', evidence);
  showSentences('Notes', notes);
}

async function sourceOf({ recordedServer: server, recordSeconds, workloadFile }: TuneOptions): Promise<Recording> {
  if (workloadFile !== undefined) return readRecording(workloadFile);
  if (server === undefined) return { workload: DEFAULT_WORKLOAD, fsync: null, notImitated: {}, hotKeysUnknown: false };
  const { notes, ...recording } = await observe('record', server, recordSeconds, record);
  showSentences('Notes', notes);
  return recording;
}

async function showWorkload(options: TuneOptions): Promise<Recording> {
  const source = await sourceOf(options);
  const recording = {
    workload: { ...source.workload, ...options.workloadChanges },
    fsync: options.fsync ?? source.fsync,
    notImitated: options.workloadChanges.mix === undefined ? source.notImitated : {},
    hotKeysUnknown: source.hotKeysUnknown && options.workloadChanges.hotPercent === undefined,
  };
  showSentences('Workload', [
    ...workloadText(recording.workload).split('; '),
    recording.fsync === null
      ? 'appendfsync everysec is assumed; specify your policy with --fsync'
      : durabilityLines(recording.fsync).join(', '),
    ...gapsOf(recording),
    ...(options.recordedServer
      ? ['Value size and pipeline depth are estimated averages. Statistics do not reveal hash tags: see --slots.']
      : []),
  ]);
  return recording;
}

async function save(options: TuneOptions, path: string): Promise<void> {
  if (systemFiles.exists(path)) throw new UsageError(`${path} exists. --save does not replace a file.`);
  saveRecording(path, await showWorkload(options));
  showLines('Saved. To measure it:', [`skein tune --workload ${path}`]);
}

/**
 * Runs `use` with a new TrialServers. Kills the servers and removes their directory when `use` settles, when a signal
 * arrives, or when the machine runs low on memory or disk space.
 */
export async function withServers(
  main: string,
  dir: string,
  use: (servers: TrialServers) => Promise<unknown>,
): Promise<void> {
  const stopped = Promise.withResolvers<never>();
  for (const signal of STOP_SIGNALS) process.on(signal, () => stopped.reject(new Interrupted(signal)));
  for (const stream of [process.stdout, process.stderr])
    stream.on('error', () => stopped.reject(new Interrupted('SIGPIPE')));
  process.once('uncaughtException', stopped.reject);
  let servers: TrialServers;
  try {
    servers = new TrialServers(main, dir);
  } catch (error) {
    throw new UsageError(`Cannot create a directory in ${dir}: ${systemReason(error as Error)}.`);
  }
  const watch = watchFreeSpace(servers.directory, stopped.reject);
  try {
    await Promise.race([use(servers), stopped.promise]);
  } finally {
    clearInterval(watch);
    await servers.close();
    process.off('uncaughtException', stopped.reject);
  }
}

async function showMachine(servers: TrialServers, { dir }: TuneOptions): Promise<MachineFacts> {
  const facts = await machineFacts(servers.directory);
  showLines(`Machine, with the disk of ${dir}`, factLines(facts));
  showSentences('Advice', adviceFor(facts));
  return facts;
}

function search(plan: SearchPlan, bed: TestBed): Promise<Findings> {
  const began = performance.now();
  const time = () => `${Math.round((performance.now() - began) / 1000)} of ${Math.round(plan.budgetMs / 1000)} s`;
  return searchSettings(plan, {
    nowMs: () => performance.now(),
    async compare(title, candidates, ms) {
      const progress = (text: string) => showProgress(`${title}: ${text} (${time()})`);
      const trials = await compareSettings({ ...bed, progress }, candidates, ms);
      showLines(title, aligned(trialCells(trials, plan.goal)));
      return trials;
    },
  });
}

async function tune(servers: TrialServers, recording: Recording, options: TuneOptions): Promise<void> {
  const { choices, goal, rounds, seconds } = options;
  const fsync = [...new Set([recording.fsync ?? 'everysec', ...options.comparedFsync])];
  const limitMs = Math.max(MIN_LIMIT_MS, LIMIT_SHARE * 1000 * seconds);
  const plan = {
    choices,
    fsync,
    goal,
    budgetMs: Math.max(0, 1000 * seconds - limitMs),
    minTrialMs: minTrialMs(rounds),
  };
  const keys = keysThatFit(recording.workload, await showMachine(servers, options), maxServers(plan), seconds);
  const fewerKeys =
    keys < recording.workload.keys
      ? [`The trials use only ${keys.toLocaleString('en')} keys: more do not fit the memory, the disk or --seconds.`]
      : [];
  showSentences(`Search for the best ${goal.name}, about ${seconds} s`, [
    `Figures are medians of ${rounds} alternating runs. "CPU us" is the server's time per command.`,
    'The last column compares with the first row. A change in brackets may be noise.',
    ...fewerKeys,
  ]);
  const generator = new LoadGenerator(options.loadThreads);
  const bed = { servers, generator, workload: { ...recording.workload, keys }, rounds };
  const measure = async () => {
    const found = await search(plan, bed);
    showProgress('Looking for the bottleneck');
    return { found, limit: await diagnoseTrial(bed, found.winner, limitMs) };
  };
  const { found, limit } = await measure().finally(() => generator.close());
  showSentences('Other durability: your decision, not part of the result', durabilityNotes(found, goal));
  showSentences('Limits of this measurement', [...doubtsOf(found, goal), ...gapsOf(recording), ...fewerKeys]);
  showSentences('Result', [winnerText(found, goal)]);
  showLimit(limit);
  showLines('For the configuration file', configLines(found));
}
