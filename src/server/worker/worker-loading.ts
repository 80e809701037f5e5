/** Creates the components with which a worker loads data: an executor and a script runtime that replay records. */

import { type ChangeListeners, OperationContext } from '../../engine/api/operation-context.ts';
import { executorDeps } from '../../engine/dispatch/create-worker.ts';
import { Executor } from '../../engine/dispatch/run/executor.ts';
import { failHalfApplied } from '../../engine/dispatch/run/record-applier.ts';
import type { EngineDeps } from '../../engine/scripting/compiled-engine.ts';
import { COUNTER_NAMES } from '../../engine/stats/server-counters.ts';
import { RecordedScripts } from '../persistence/loading/recorded-scripts.ts';
import { UnknownTypes } from '../persistence/loading/unknown-types.ts';
import { WorkerLoader } from '../persistence/loading/worker-replay.ts';
import type { WorkerThread } from './worker-thread.ts';

/** Creates the worker's loader, which creates its executors and script runtimes lazily. */
export function workerLoader(worker: WorkerThread, engineParts: Omit<EngineDeps, 'host'>): WorkerLoader {
  const { access, control, scripting, settings, server } = worker;
  const { calls } = worker.dispatcher;
  return new WorkerLoader({
    host: worker.host,
    commands: worker.commands,
    access,
    send: (message) => control.send(message),
    fail: (error) => control.die(error),
    makeExecutor: () => replayExecutor(worker),
    makeScripts: (executor) => new RecordedScripts({ server, executor, engineParts, calls }),
    library: (code) => scripting.storeGlobal(Buffer.from(code, 'latin1')),
    delayMicros: () => settings.number('key-load-delay'),
    unknownTypes: new UnknownTypes(settings, (text) => control.logAt('warning', text)),
  });
}

/**
 * Returns an executor for a RecordApplier, which journals nothing. Its clock is 0, so no key expires during the replay.
 */
export function replayExecutor(
  { host, deps, access }: WorkerThread,
  listeners: ChangeListeners | null = null,
): Executor {
  // Use scratch counters, because INFO counts only client commands.
  const counters = new Float64Array(COUNTER_NAMES.length);
  const ctx = new OperationContext({ ...deps, counters, listeners, loadedMs: host.clock.wallMs() });
  access.usage.advance(host.clock.monotonicMs());
  return new Executor({ ...executorDeps(deps), ctx, fail: failHalfApplied });
}
