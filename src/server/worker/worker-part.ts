/** What a feature adds to a worker. */

import type { Socket } from 'node:net';
import type { PortKind } from '../../config/listeners.ts';
import type { SettingValues } from '../../config/settings-store.ts';
import type { SettingName } from '../../config/settings-table.ts';
import type { FeatureDeclarations } from '../../engine/api/feature-declarations.ts';
import type { Session } from '../../engine/api/session/session.ts';
import type { MessageHandlers } from '../threads/message-handlers.ts';
import type { PeriodicTask } from '../threads/periodic-tasks.ts';
import type { PackedSession } from '../threads/routing-messages.ts';
import type { ToWorker } from '../threads/thread-messages.ts';
import type { WorkerThread } from './worker-thread.ts';

export interface WorkerPart {
  /** Handlers of the feature's own messages from the acceptor. */
  readonly messages?: Partial<MessageHandlers<ToWorker>>;
  readonly tasks?: readonly PeriodicTask[];
  /**
   * What CONFIG SET does after it has stored a new value, on the client's worker only. Each returns null, or why it is
   * not possible.
   */
  readonly onSetting?: { readonly [Name in SettingName]?: () => string | null };
  /** The values that CONFIG REWRITE writes in place of the current ones. */
  readonly rewrittenSettings?: Partial<SettingValues>;
  /** The settings that CONFIG REWRITE gives a line even if they have their default value. */
  readonly alwaysRewritten?: readonly SettingName[];
  /** Takes over the new, paused sockets of these kinds of ports. */
  readonly ports?: { readonly [Kind in PortKind]?: (socket: Socket) => void };
  /** The maximum time for which a stop waits for held output. */
  readonly stopTimeoutMs?: number;
  /** Called when another thread has woken the worker. */
  onWake?(): void;
  /** Called when CLIENT KILL has marked a client of this worker. */
  onKill?(): void;
  /** Gives a connection that has come from another worker its ClientState again. */
  restoreClient?(session: Session, states: PackedSession['states']): void;
  /** Returns false while the feature has work that no other worker could continue. */
  isIdle?(): boolean;
  /** Called when the server has closed its connections. */
  stop?(): void;
}

/** What a worker needs of a feature. */
export interface WorkerFeature extends FeatureDeclarations {
  /**
   * Creates the feature's part of a worker, loading its code with `import()`. Called if the feature is on, before the
   * worker is ready.
   */
  worker?(worker: WorkerThread): Promise<WorkerPart>;
}
