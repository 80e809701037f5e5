/** The host of a standalone server, and the platform that it shares with the host of an embedded server. */
import { closeSync, openSync } from 'node:fs';
import net from 'node:net';
import { networkInterfaces } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import { MessageChannel } from 'node:worker_threads';
import { systemScheduler } from '../../native-free-shm/sync/scheduler.ts';
import { containerMemoryLimit } from './cgroups.ts';
import { microsecondClock, systemClock } from './clock.ts';
import { collectGarbage, collector } from './compiler.ts';
import { OutputQueue } from './descriptors/output-queue.ts';
import { systemFileSystem } from './file-system.ts';
import { hasCode, makeServerDirectory } from './files.ts';
import type { Host, Network, Platform } from './host.ts';
import { systemMachine } from './machine.ts';
import { newPool, newThread } from './new-thread.ts';
import { trimHeapsOfLibc } from './page-advice.ts';
import { nextIteration, pause } from './pauses.ts';
import { systemRandom } from './random.ts';
import { hasMemoryForThreads } from './thread-memory.ts';

export const systemNetwork: Network = {
  createServer: (options, accept) => net.createServer(options, accept),
  connect: (options, onConnect) => net.connect(options, onConnect),
  createSocket: (options) => new net.Socket(options),
  addresses: () => Object.values(networkInterfaces()).flatMap((infos = []) => infos.map(({ address }) => address)),
};

export const systemPlatform: Platform = {
  ...systemScheduler,
  realClock: systemClock,
  random: systemRandom,
  files: systemFileSystem,
  network: systemNetwork,
  threads: { start: newThread, pool: newPool, channel: () => new MessageChannel(), hasMemoryFor: hasMemoryForThreads },
  machine: systemMachine,
  pause,
  nextIteration,
};

/**
 * How long an exit waits for the reader of the log. After a failure the wait is short, because the other threads may
 * still be serving clients.
 */
const FLUSH_MS = { clean: 30_000, failure: 1000 } as const;
const output = /* @__PURE__ */ new OutputQueue(1);
const errorOutput = /* @__PURE__ */ new OutputQueue(2);

function printError(text: string): void {
  try {
    errorOutput.write(`${text}\n`);
  } catch {
    // Standard error is closed or full, and no other channel remains.
  }
}

/** Writes the queued lines before the process ends. A further signal ends the wait. */
function flushOutput(ms: number): void {
  if (!output.isEmpty) process.removeAllListeners('SIGTERM').removeAllListeners('SIGINT');
  const lost = output.flush(ms);
  if (lost > 0) printError(`${lost} log lines were lost: standard output was not read before the server exited`);
  errorOutput.flush(FLUSH_MS.failure);
}

let heldDirectory = -1;

/**
 * Keeps the working directory open. By that, `skein restore` recognizes a server that has written no file, not even a
 * lock (src/tools/backup/running-servers.ts).
 */
function holdDirectory(): void {
  if (process.platform !== 'linux') return;
  if (heldDirectory >= 0) closeSync(heldDirectory);
  heldDirectory = -1;
  try {
    heldDirectory = openSync('.', 'r');
  } catch (error) {
    // Entering a directory does not need the permission to read it.
    if (!hasCode(error, 'EACCES')) throw error;
  }
}

export const processHost: Host = {
  ...systemPlatform,
  clock: systemClock,
  nowMicros: microsecondClock(systemClock),
  soon: (run) => void setImmediate(run),
  after: (ms, run) => setTimeout(run, ms),
  guard: (run) => run,
  watch() {},
  follow({ onSignal, onAbort, onError }) {
    process.on('SIGTERM', () => onSignal('SIGTERM'));
    process.on('SIGINT', () => onSignal('SIGINT'));
    // As in Redis: the server continues when its terminal closes.
    process.on('SIGHUP', () => {});
    const abort = (): void => {
      onAbort();
      flushOutput(FLUSH_MS.failure);
      process.off('SIGABRT', abort);
      process.kill(process.pid, 'SIGABRT');
    };
    process.on('SIGABRT', abort);
    process.on('uncaughtException', onError);
    process.on('unhandledRejection', onError);
    // The server continues when standard output is closed.
    process.stdout.on('error', () => {});
  },
  onStopSignal(run) {
    process.on('SIGTERM', run).on('SIGINT', run);
    return () => void process.off('SIGTERM', run).off('SIGINT', run);
  },
  onProcessExit: (run) => void process.once('exit', run).once('exit', () => flushOutput(FLUSH_MS.failure)),
  print: (line) => output.write(line),
  printError,
  enterDirectory(dir, creates = false) {
    if (creates) makeServerDirectory(dir);
    process.chdir(dir);
    holdDirectory();
  },
  currentDirectory: () => process.cwd(),
  exit(code) {
    flushOutput(code === 0 ? FLUSH_MS.clean : FLUSH_MS.failure);
    process.exit(code);
  },
  trimMemory() {
    collectGarbage();
    trimHeapsOfLibc();
  },
  memoryLimit: containerMemoryLimit,
  bufferBytes: () => getHeapStatistics().external_memory,
  collectBuffers: () => collector()(),
  kill(signal) {
    flushOutput(FLUSH_MS.failure);
    process.kill(process.pid, signal);
  },
  atExit() {},
  afterThreads() {},
};
