/** A feature's component on a worker. */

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
   * The side effects of CONFIG SET, called after the new value is stored, and only on the calling client's worker. Each
   * returns null on success, or an error message.
   */
  readonly onSetting?: { readonly [Name in SettingName]?: () => string | null };
  /** The values that CONFIG REWRITE writes in place of the current ones. */
  readonly rewrittenSettings?: Partial<SettingValues>;
  /** The settings that CONFIG REWRITE writes even if they have their default value. */
  readonly alwaysRewritten?: readonly SettingName[];
  /** Per port kind, the function that takes ownership of new, paused sockets. */
  readonly ports?: { readonly [Kind in PortKind]?: (socket: Socket) => void };
  /** The maximum time for which a shutdown waits for held output. */
  readonly stopTimeoutMs?: number;
  /** Called when another thread has woken the worker. */
  onWake?(): void;
  /** Called when CLIENT KILL has marked a client of this worker. */
  onKill?(): void;
  /** Restores the feature's ClientState on a connection that has moved from another worker. */
  restoreClient?(session: Session, states: PackedSession['states']): void;
  /** Returns false while the feature has work that no other worker could continue. */
  isIdle?(): boolean;
  /** Called when the server has closed its connections. */
  stop?(): void;
}

/** The members of a feature that a worker thread uses. */
export interface WorkerFeature extends FeatureDeclarations {
  /**
   * Creates the feature's worker component, loading its code with `import()`. Called only if the feature is enabled,
   * before the worker is ready.
   */
  worker?(worker: WorkerThread): Promise<WorkerPart>;
}
