/**
 * Starts the library's threads in the published package, where this file replaces src/env/new-thread.ts (see
 * build-library.ts). The threads' code is stored as strings in a module, so an application's bundler includes it
 * unchanged, and no file is needed at run time.
 */
import { Worker, type WorkerOptions } from 'node:worker_threads';
import type { PoolOptions, ProcessEntry, ThreadPool } from '../env/new-thread.ts';
import { limitsOfThreads } from '../env/thread-memory.ts';

declare function require(name: './thread-code.cjs'): Readonly<Record<string, string>>;

/**
 * The bootstrap code of each thread or process: a loader for CommonJS modules that are supplied as source strings. The
 * loader is itself a string, because a bundler would rewrite a function. The modules' file names are used only in stack
 * traces. If the entry module exports `runTask`, the loader passes it the tasks of `newPool` one at a time.
 */
const LOADER = `
const threads = process.getBuiltinModule('node:worker_threads');
const { compileFunction } = process.getBuiltinModule('node:vm');
const { code, entry, workerData } =
  threads.workerData ?? JSON.parse(process.getBuiltinModule('node:fs').readFileSync(4, 'utf8'));
const loaded = new Map([
  ['./thread-code.cjs', { exports: code }],
  ['node:worker_threads', { exports: { ...threads, workerData } }],
]);
function load(name) {
  if (loaded.has(name)) return loaded.get(name).exports;
  if (name.startsWith('node:')) return process.getBuiltinModule(name);
  const module = { exports: {} };
  loaded.set(name, module);
  const options = { filename: 'skein-server/threads' + name.slice(1) };
  const run = compileFunction(code[name], ['module', 'exports', 'require'], options);
  run(module, module.exports, load);
  return module.exports;
}
const { runTask } = load(entry);
let last = Promise.resolve();
const answer = (outcome) => (value) => threads.parentPort.postMessage({ outcome, value });
if (runTask) threads.parentPort.on('message', (task) => {
  last = last.then(() => runTask(task)).then(answer('resolve'), answer('reject'));
});
`;

/**
 * Starts a thread that runs `workers/<name>.ts`. Throws if the thread cannot be created. Later failures are emitted as
 * 'error' events of the thread.
 */
export function newThread(name: string, options: WorkerOptions = {}): Worker {
  const code = require('./thread-code.cjs');
  const entry = `./${name}.cjs`;
  if (code[entry] === undefined) throw new Error(`workers/${name}.ts is missing in THREADS of build-library.ts`);
  const workerData = { code, entry, workerData: options.workerData };
  const resourceLimits = limitsOfThreads(1, options.resourceLimits);
  return new Worker(LOADER, { ...withoutProgramOptions(), ...options, resourceLimits, eval: true, workerData });
}

/** Returns how to run `workers/<name>.ts` as a process. */
export function processEntry(name: string): ProcessEntry {
  return { args: ['-e', LOADER], code: JSON.stringify({ code: require('./thread-code.cjs'), entry: `./${name}.cjs` }) };
}

/**
 * Replaces piscina, which locates its own files by path and so cannot be bundled. This pool always has exactly one
 * thread, whatever size `options` requests.
 */
export function newPool<Task, Result>(name: string, options: PoolOptions): ThreadPool<Task, Result> {
  const { workerData, resourceLimits } = options;
  const thread = newThread(name, { name: `skein-${name}`, workerData, resourceLimits, trackUnmanagedFds: false });
  const waiting: PromiseWithResolvers<Result>[] = [];
  let failure: unknown = null;
  const fail = (error: unknown): void => {
    failure ??= error;
    for (const task of waiting.splice(0)) task.reject(failure);
  };
  thread.on('error', (error: Error) => {
    if (waiting.length === 0) options.onIdleError?.(error);
    fail(error);
  });
  thread.on('exit', (code) => fail(new Error(`the thread exited with code ${code}`)));
  thread.on('message', ({ outcome, value }: { outcome: 'resolve' | 'reject'; value: Result }) => {
    waiting.shift()?.[outcome](value);
    if (waiting.length === 0) thread.unref();
  });
  return {
    async run(task) {
      if (failure !== null) throw failure;
      thread.postMessage(task);
      thread.ref();
      waiting.push(Promise.withResolvers());
      return waiting.at(-1)!.promise;
    },
    close: async () => void (await thread.terminate()),
  };
}

/**
 * Returns Worker options that prevent a thread from inheriting the application's Node.js options. Otherwise the
 * application's preloads and loaders would run in every thread, and could fail there. Under the permission model the
 * options must be inherited, because they grant the permissions.
 */
function withoutProgramOptions(): WorkerOptions {
  return process.permission === undefined ? { execArgv: [], env: { ...process.env, NODE_OPTIONS: '' } } : {};
}
