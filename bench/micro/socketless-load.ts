/** GET and SET for a dispatcher in this thread, without sockets. */
import type { Session } from '../../src/engine/api/session/session.ts';
import type { Dispatcher } from '../../src/engine/dispatch/dispatcher.ts';
import type { Executor } from '../../src/engine/dispatch/executor.ts';
import { PipelineReader } from '../../src/engine/dispatch/pipeline-reader.ts';
import { Lane } from '../../src/engine/dispatch/turns/lane.ts';
import type { ReplyWriter } from '../../src/resp/reply-writer.ts';
import { RequestReader } from '../../src/resp/request-reader.ts';

/** The replies of this many commands leave together. */
const PIPELINE = 64;

interface ServerDeps {
  readonly dispatcher: Dispatcher;
  readonly executor: Executor;
  readonly reply: ReplyWriter;
  readonly session: Session;
}

/** `count` commands in RESP. `key` gives the number of each key. */
export function frames(set: boolean, count: number, key: () => number): Buffer {
  const parts: string[] = [];
  for (let i = 0; i < count; i++) {
    const name = `key:${String(key()).padStart(12, '0')}`;
    parts.push(
      set ? `*3\r\n$3\r\nSET\r\n$16\r\n${name}\r\n$8\r\nxxxxxxxx\r\n` : `*2\r\n$3\r\nGET\r\n$16\r\n${name}\r\n`,
    );
  }
  return Buffer.from(parts.join(''), 'latin1');
}

/** The function that it returns runs a buffer of commands as a connection does, and returns nanoseconds per command. */
export function pipelineRunner({ dispatcher, executor, reply, session }: ServerDeps): (buf: Buffer) => number {
  const pipeline = new PipelineReader(executor);
  const lane = new Lane(pipeline, reply, executor.batch);
  const reader = new RequestReader();
  return (buf) => {
    const begun = performance.now();
    let commands = 0;
    let inBatch = 0;
    lane.open(session, reader, buf, 0, buf.length);
    for (; lane.pos < lane.end; lane.pos = pipeline.ends[pipeline.count - 1]) {
      lane.parse();
      while (lane.next < pipeline.count)
        if (dispatcher.scheduler.runAlone(lane) === 0)
          dispatcher.dispatchCommand(session, pipeline.commands[lane.next], pipeline.args[lane.next++]);
      commands += pipeline.count;
      inBatch += pipeline.count;
      if (inBatch >= PIPELINE) {
        inBatch = 0;
        executor.batch.clear();
        reply.rewind(0);
      }
    }
    return ((performance.now() - begun) * 1e6) / commands;
  };
}
