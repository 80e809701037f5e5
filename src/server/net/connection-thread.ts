/** The interface between a connection and its worker. */
import type { Session } from '../../engine/api/session/session.ts';
import type { CommandTiming } from '../../engine/dispatch/account/command-timing.ts';
import type { Dispatcher } from '../../engine/dispatch/dispatcher.ts';
import type { PipelineReader } from '../../engine/dispatch/pipeline/pipeline-reader.ts';
import type { Executor } from '../../engine/dispatch/run/executor.ts';
import type { PushHub } from '../../engine/pubsub/push-hub.ts';
import type { ClientRecords } from '../../engine/stats/client-records.ts';
import type { Host } from '../../env/host.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { ClientMemory } from './client-memory.ts';
import type { Connection } from './connection.ts';
import type { ConnectionLimits } from './connection-limits.ts';
import type { InputBuffers } from './input-buffers.ts';
import type { Outbox } from './outbox.ts';
import type { QuantumClock } from './quantum-clock.ts';
import type { ReleasedSocket } from './transport.ts';

/** The worker components that all connections of a worker share. */
export interface ConnectionThread {
  readonly host: Pick<Host, 'soon' | 'guard' | 'network'>;
  readonly dispatcher: Dispatcher;
  readonly outbox: Outbox;
  readonly executor: Pick<Executor, 'dependencies' | 'ctx'>;
  readonly pushes: PushHub;
  readonly reply: ReplyWriter;
  readonly pipeline: PipelineReader;
  readonly counters: Float64Array;
  readonly limits: ConnectionLimits;
  readonly inputs: InputBuffers;
  readonly clientRecords: ClientRecords;
  readonly clientMemory: ClientMemory;
  readonly quantumClock: QuantumClock;
  readonly timing: Pick<CommandTiming, 'openSegment' | 'closeSegment'>;
  readonly loadMeter: { recordQuantum(connection: Connection, ms: number): void };
  /** Transfers a connection and its unparsed input to worker `to`. Called instead of `forget`. */
  transferConnection(session: Session, socket: ReleasedSocket, input: Uint8Array, to: number): void;
  /** Returns the monotonic time in ms, and refreshes `limits`. */
  readClock(): number;
  /** Called once when the connection has closed. */
  forget(session: Session): void;
  /** Logs the client's CLIENT LIST line, prefixed by `before` and followed by `after`. */
  logClosing(session: Session, before: string, after: string): void;
}
