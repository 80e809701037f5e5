/** Runs GET and SET through a dispatcher in the current thread, without sockets. */
import type { Session } from '../../src/engine/api/session/session.ts';
import type { Dispatcher } from '../../src/engine/dispatch/dispatcher.ts';
import { PipelineReader } from '../../src/engine/dispatch/pipeline/pipeline-reader.ts';
import type { Executor } from '../../src/engine/dispatch/run/executor.ts';
import type { ReplyWriter } from '../../src/resp/reply-writer.ts';
import { RequestReader } from '../../src/resp/request-reader.ts';

/** The simulated pipeline depth: the reply buffer is reset after this many commands. */
const PIPELINE = 64;

interface ServerDeps {
  readonly dispatcher: Dispatcher;
  readonly executor: Executor;
  readonly reply: ReplyWriter;
  readonly session: Session;
}

/** Returns `count` SET or GET commands encoded as RESP. `key` supplies the number of each key. */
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

/**
 * Returns a function that executes a buffer of commands as a connection would, and returns the nanoseconds per command.
 */
export function pipelineRunner({ dispatcher, executor, reply, session }: ServerDeps): (buf: Buffer) => number {
  const pipeline = new PipelineReader(executor);
  const reader = new RequestReader();
  return (buf) => {
    const begun = performance.now();
    let commands = 0;
    let inQuantum = 0;
    for (let pos = 0; pos < buf.length; pos = pipeline.ends[pipeline.count - 1]) {
      pipeline.read(reader, buf, pos, buf.length, 0);
      for (let i = 0; i < pipeline.count;) {
        const ran =
          i + 1 < pipeline.count ? dispatcher.dispatchBatch(session, pipeline, i, Number.POSITIVE_INFINITY) : 0;
        if (ran === 0) dispatcher.dispatchCommand(session, pipeline.commands[i], pipeline.args[i]);
        i += Math.max(ran, 1);
      }
      commands += pipeline.count;
      inQuantum += pipeline.count;
      if (inQuantum >= PIPELINE) {
        inQuantum = 0;
        executor.dependencies.clear();
        reply.rewind(0);
      }
    }
    return ((performance.now() - begun) * 1e6) / commands;
  };
}
