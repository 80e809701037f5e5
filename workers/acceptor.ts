/** The main thread: starts the server. See src/server/main/acceptor.ts. */

import { processHost } from '../src/env/host.ts';
import { prepareStart } from '../src/server/main/start-options.ts';
import { startWorkerThread } from '../src/server/threads/supervisor.ts';
import { mostWorkers, wantedWorkers } from '../src/server/threads/worker-count.ts';

/** Returns when the server accepts connections; ends the process if it cannot start. */
export async function startServer(args: readonly string[]): Promise<void> {
  const start = await prepareStart(args);
  if (start === null) return;
  const setting = start.values.get('workers') as number;
  const length = wantedWorkers(setting, mostWorkers(start.values.get('max-workers') as number, setting));
  const workers = Array.from({ length }, (_, worker) => startWorkerThread(worker));
  // loaded only now: the workers have twice as many modules to load
  const { Acceptor } = await import('../src/server/main/acceptor.ts');
  if (start.values.get('raft') === 0) return new Acceptor(start, workers, processHost).run();
  const { prepareRaft } = await import('../src/features/raft/node/raft-start.ts');
  const { loaded, raft } = await prepareRaft(start, processHost);
  await new Acceptor(loaded, workers, processHost, raft).run();
}
