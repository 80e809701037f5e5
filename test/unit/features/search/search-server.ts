import type { Peer } from '../../../../src/engine/api/session/session.ts';
import { CompoundUndo } from '../../../../src/engine/dispatch/run/compound-operation.ts';
import { indexesOf } from '../../../../src/features/search/index/shard-indexes.ts';
import { Args } from '../../../../src/resp/args.ts';
import { ShardList } from '../../../../src/storage/shard/shard-list.ts';
import { decodeReply, type Reply } from '../../../support/reply-reader.ts';
import type { InProcessOptions } from '../../commands/in-process.ts';
import { JsonServer, type Word } from '../json/json-server.ts';

export function blobOf(vector: readonly number[]): Buffer {
  return Buffer.from(Float32Array.from(vector).buffer);
}

/** A server in this process with helpers for queries. */
export class SearchServer extends JsonServer {
  constructor(options: InProcessOptions = {}) {
    super(undefined, options);
  }

  /** Runs the command in `line` (split at spaces) followed by the arguments `more`. */
  line(line: string, ...more: Word[]): Reply {
    return this.call(...line.split(' '), ...more);
  }

  /** Returns the keys of all hits of index `i` in the order of the reply, or the error. */
  keys(query: string, ...options: Word[]): Reply {
    const reply = this.call('FT.SEARCH', 'i', query, 'NOCONTENT', 'LIMIT', 0, 100_000, ...options);
    return Array.isArray(reply) ? reply.slice(1) : reply;
  }

  /**
   * Runs the command in `line` as another client, and calls `between` after each step except the last. Returns the
   * reply, or 'closed' if the reply exceeded the output limit.
   */
  inSteps(line: string, between: (step: number) => void, session = this.connect()): Reply {
    let reply: Reply | undefined;
    const complete = (bytes: Buffer): void => {
      reply = decodeReply(Buffer.from(bytes));
    };
    const closeOverOutput = (): void => {
      reply = 'closed';
    };
    session.peer = { complete, closeOverOutput, outputCapacity: 2 ** 30 } as Partial<Peer> as Peer;
    // This clock advances by 1 ms on every read, which exhausts the time slice, so each poll runs exactly one step.
    let ms = 0;
    this.uptimeMs = () => ++ms;
    const { dispatcher } = this.parts();
    dispatcher.dispatch(session, Args.of(...line.split(' ')));
    for (let step = 1; ; step++) {
      dispatcher.poll();
      if (reply !== undefined) return reply;
      between(step);
    }
  }

  /**
   * Starts recording changes, and returns a function that rolls them back, in the same way as a script is rolled back.
   */
  beginUndoable(): () => void {
    const shards = new ShardList(this.access.spaces.length);
    shards.select(() => true);
    const undo = new CompoundUndo(this.parts().executor.ctx, { shards });
    undo.begin();
    return () => undo.undo();
  }

  /**
   * Runs the index maintenance that workers do between commands, and returns the total bytes of all indexes. `onStep`
   * runs after each step.
   */
  indexBytes(onStep: () => void = () => {}): number {
    const { ctx } = this.parts().executor;
    let bytes = 0;
    for (const ks of this.access.spaces) {
      const indexes = indexesOf(ctx, ks.shard);
      for (let hasMore = true; hasMore;) {
        ctx.beginBackgroundStep();
        hasMore = indexes.maintain(this.nowMs, () => performance.now());
        onStep();
      }
      bytes += ks.index!.arena.liveBytes();
    }
    return bytes;
  }
}
