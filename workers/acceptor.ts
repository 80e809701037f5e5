/** The main thread: starts the server. See src/server/main/acceptor.ts. */

import { informationWanted } from '../src/config/settings-parser.ts';
import type { SettingName } from '../src/config/settings-table.ts';
import { releaseCompileCache } from '../src/env/compile-cache.ts';
import { favourInlining } from '../src/env/compiler.ts';
import { processHost } from '../src/env/process-host.ts';
import { startWorkerThread } from '../src/server/threads/supervisor.ts';
import { ThreadBudget } from '../src/server/threads/thread-budget.ts';
import { maxWorkers, workerRange } from '../src/server/threads/worker-count.ts';

/**
 * Starts the server with the given command-line arguments, and resolves when it accepts connections. Exits the process
 * if startup fails. `inherited` is the result of `inheritedDescriptors`.
 */
export async function startServer(args: readonly string[], inherited: readonly number[] | null): Promise<void> {
  const { threads, machine } = processHost;
  // Start the first worker early, so that it loads its modules in parallel with this thread. This thread must load the
  // features before it can parse the arguments, because features define settings.
  const first = informationWanted(args) === null ? [startWorkerThread(threads, 0)] : [];
  const [{ FEATURES }, { prepareStart, enterBackground }] = await Promise.all([
    import('../src/features/list.ts'),
    import('../src/server/main/start-options.ts'),
  ]);
  const start = prepareStart(args, FEATURES.commands, inherited);
  if (start === null) return;
  await enterBackground(start, inherited ?? []);
  const number = (name: SettingName) => start.values.get(name) as number;
  const capacity = maxWorkers(number('max-workers'), number('workers'), machine.cores);
  const { min, idle } = workerRange({ number }, capacity, machine.cores);
  // There is no data and no log yet. The worker pool reports a refusal when it asks for the missing workers.
  const measure = () => ({ neededBytes: machine.residentBytes(), pageBytes: 0, dataBytes: 0 });
  const budget = new ThreadBudget({ host: processHost, settings: { number }, log: { line() {} }, measure });
  budget.add('worker', min - 1);
  const length = min + budget.allows('worker', idle - min);
  const workers = Array.from({ length }, (_, worker) => first[worker] ?? startWorkerThread(threads, worker));
  // Changing V8 flags invalidates the code cache of Node.js's built-in modules. So change them after the workers have
  // loaded their modules, but before the data is loaded.
  void Promise.all(workers.map((worker) => new Promise((resolve) => worker.once('message', resolve)))).then(
    favourInlining,
  );
  const [{ Acceptor }, { prepareFeatures }, { withJoining }] = await Promise.all([
    import('../src/server/main/acceptor.ts'),
    import('../src/server/main/feature.ts'),
    import('../src/embedded/join/program/joining-feature.ts'),
  ]);
  await new Acceptor(await prepareFeatures(withJoining(FEATURES), start, processHost), workers, processHost).run();
  releaseCompileCache();
}
