/** Starts the server of a directory that has no owner, on a link thread or in a background process. */
import type { EmbeddedServer, OwnOptions } from '../embedded-server.ts';
import type { JournalLocation } from './ipc-path.ts';
import type { RuntimeChanges } from './runtime-changes.ts';
import type { ExplicitSettings } from './shared-settings.ts';

/**
 * The delays before retrying a failed takeover. The operating system may need some time to release the other locks and
 * the port of a killed owner.
 */
const START_PAUSES_MS = [100, 1000];

/** What the next owner starts with. It can be sent as JSON. */
export interface Inheritance {
  readonly location: JournalLocation;
  readonly inherited: ExplicitSettings;
  /** The changes of the previous owner, if there was one. */
  readonly changes: RuntimeChanges | undefined;
  /** True if the application has passed `port: false`. */
  readonly isPortClosed: boolean;
  /** See OwnOptions. */
  readonly preferredPort: number;
}

export interface NextOwnerDeps extends Pick<OwnOptions, 'background'> {
  readonly log: ((line: string) => void) | undefined;
  pause(ms: number): Promise<void>;
}

/**
 * Starts the server on this thread, which must hold the ownership lock. The server's code is imported only now, so that
 * a link thread starts quickly and uses little memory.
 */
export async function startNextOwner(
  inheritance: Inheritance,
  { log, pause, background }: NextOwnerDeps,
): Promise<EmbeddedServer> {
  const { startInThisThread } = await import('../embedded-server.ts');
  const { location, changes, isPortClosed } = inheritance;
  const isClosed = changes?.settings.some(([name, value]) => name === 'port' && value === 0) ?? isPortClosed;
  // The processes that join an application open their own ports.
  const port = background === undefined || isClosed ? false : undefined;
  const start = () => startInThisThread({ dir: location.dir, port, log }, { ...inheritance, background });
  let starting = start();
  for (const ms of changes === undefined ? [] : START_PAUSES_MS) starting = starting.catch(() => pause(ms).then(start));
  return starting;
}
