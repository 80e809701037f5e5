/**
 * A load from inside a server, so that neither sockets nor a load generator take its cores. The server loads this file
 * with `--import`. Each worker then takes plans on a Unix socket in the data directory, and runs them through ordinary
 * connections, journals included.
 */
import net from 'node:net';
import { isMainThread } from 'node:worker_threads';
import { COUNTER } from '../../../src/engine/stats/server-counters.ts';
import type { WorkerThread } from '../../../src/server/worker/worker-thread.ts';
import { frames } from '../../micro/socketless-load.ts';
import { CONNECTIONS, KEYS, PIPELINE, type Plan, socketName } from './load-plan.ts';

/** A worker repeats this many commands, which touch more memory than the caches hold. */
const COMMANDS = 512 * 1024;
/** Reading a latch takes its cache line from the holder, so samples are this far apart. */
const SAMPLE_MS = 0.01;

function serve(worker: WorkerThread): void {
  const sink = { onReplies: () => true, onClosed() {} };
  const connections = Array.from({ length: CONNECTIONS }, () => worker.clients.open(new net.Socket(), sink)!);
  const randomKey = (): number => Math.floor(Math.random() * KEYS);
  const requests: Partial<Record<'get' | 'set', Buffer>> = {};

  /** It goes on from run to run, because the keys of the last one are still in the caches. */
  let pipeline = 0;

  /** Resolves with the commands per second. */
  async function load(requested: Buffer, ms: number): Promise<number> {
    const pipelineBytes = (requested.length / COMMANDS) * PIPELINE;
    const before = worker.counters[COUNTER.commandsProcessed];
    const beganMs = performance.now();
    for (; performance.now() - beganMs < ms; await new Promise<void>((next) => setImmediate(next))) {
      worker.beginTurn();
      for (const connection of connections) {
        if (connection.session.parked) continue;
        pipeline = (pipeline + 1) % (COMMANDS / PIPELINE);
        connection.run(requested, pipeline * pipelineBytes, (pipeline + 1) * pipelineBytes);
      }
      worker.endTurn();
    }
    return ((worker.counters[COUNTER.commandsProcessed] - before) * 1000) / (performance.now() - beganMs);
  }

  const run = async ({ task, ms }: Plan): Promise<number> =>
    task === 'watch'
      ? heldShare(worker, ms)
      : load((requests[task] ??= frames(task === 'set', COMMANDS, randomKey)), ms);
  const answer = (socket: net.Socket): void =>
    void socket.once('data', async (plan) => socket.end(String(await run(JSON.parse(String(plan))))));
  net.createServer(answer).listen(socketName(worker.start.worker));
}

/** Returns the mean number of latches that other threads hold. */
function heldShare({ access: { latches } }: WorkerThread, ms: number): number {
  let samples = 0;
  let held = 0;
  for (const endMs = performance.now() + ms; performance.now() < endMs; samples++) {
    if (latches[samples % latches.length].holder() !== 0) held++;
    for (const nextMs = performance.now() + SAMPLE_MS; performance.now() < nextMs; );
  }
  return (held * latches.length) / samples;
}

if (!isMainThread) {
  const { prototype } = (await import('../../../src/server/worker/worker-thread.ts')).WorkerThread;
  const { run } = prototype;
  prototype.run = async function (this: WorkerThread, port) {
    serve(this);
    await run.call(this, port);
  };
}
