/** Sends pipelines through the rings of a WorkerRig. Worker 0 is the sender, and worker 1 owns the odd shards. */

import { PipelineReader } from '../../../../../src/engine/dispatch/pipeline/pipeline-reader.ts';
import { COUNTER } from '../../../../../src/engine/stats/server-counters.ts';
import { RequestReader } from '../../../../../src/resp/request-reader.ts';
import { frame } from '../../../../support/resp-client.ts';
import type { RigClient, RigWorker, WorkerRig } from '../worker-rig.ts';

export interface Rings {
  /** What the owner does while the sender waits for it. By default it handles its messages. */
  owner: () => void;
  /** Returns the number of commands that the owner has executed for the sender. */
  forwarded(): number;
}

/** Enables `cross-shard ring`. The rig has one thread, so the owner acts whenever the sender publishes a message. */
export function useRings(rig: WorkerRig): Rings {
  const [sender, owner] = rig.workers;
  // With a constant clock, no run stops early because this thread was preempted.
  rig.uptimeMs = () => 1;
  // An owner executes no run before it has applied the settings.
  rig.settings.refresh();
  for (const { dispatcher } of rig.workers) dispatcher.useRings(true);
  const rings: Rings = {
    owner: () => owner.dispatcher.poll(),
    forwarded: () => sender.executor.ctx.counters[COUNTER.forwardedCommands],
  };
  const { transport } = sender.dispatcher;
  const publish = transport.publish.bind(transport);
  transport.publish = () => {
    publish();
    if (!transport.isDelivered(1)) rings.owner();
  };
  return rings;
}

/**
 * Runs the commands of `line`, which are separated by semicolons, in pipeline batches until one fails to start. Returns
 * their replies, or null if the output was truncated.
 */
export function sendPipeline(worker: RigWorker, client: RigClient, line: string): string | null {
  const { executor, dispatcher, reply, server } = worker;
  const input = Buffer.concat(line.split('; ').map((command) => frame(command.split(' '))));
  const pipeline = new PipelineReader(executor);
  const reader = new RequestReader();
  reader.authenticated = true;
  pipeline.read(reader, input, 0, input.length, client.session.db);
  executor.time.quantumClockMs = server.nowMs();
  for (let i = 0, ran = 1; ran > 0 && i < pipeline.count; i += ran)
    ran = dispatcher.dispatchBatch(client.session, pipeline, i, Number.POSITIVE_INFINITY);
  client.shown = worker.shown();
  client.positions = worker.takeTouched();
  const text = reply.isTruncated ? null : reply.buf.toString('latin1', 0, reply.pos);
  reply.rewind(0);
  return text;
}
