/**
 * The environment of the link between a joined process and the owner, which the simulator replaces. It is smaller than
 * a `Host`, so that the link thread starts without the server's modules.
 */
import net from 'node:net';
import { type Scheduler, systemScheduler } from '../../../native-free-shm/sync/scheduler.ts';
import { canPollSockets } from '../../env/descriptors/polled-socket.ts';
import { fileIdentity } from '../../env/file-lock.ts';
import { type Files, isPrivateDirectory, systemFiles } from '../../env/files.ts';
import type { Network, Timer } from '../../env/host.ts';
import { pause } from '../../env/pauses.ts';
import { type Random, systemRandom } from '../../env/random.ts';
import { setInterval } from '../../env/real-time.ts';
import { reportExit } from '../exit-hooks.ts';
import { IpcPath, type JournalLocation, lockOwnership, missingPermission } from './ipc-path.ts';

const OWN_NETWORK = '/proc/self/ns/net';

export type IpcFile = Pick<IpcPath, keyof IpcPath>;

export interface JoinHost {
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly files: Files;
  readonly network: Pick<Network, 'connect' | 'createServer'>;
  /** Returns when this thread started, as Unix time in ms. */
  startedMs(): number;
  pause(ms: number): Promise<void>;
  /** Works like `setInterval`. */
  every(ms: number, run: () => void): Timer;
  /** Works like `new IpcPath(location)`. */
  openIpcFile(location: JournalLocation): IpcFile;
  readonly lockOwnership: typeof lockOwnership;
  readonly isPrivateDirectory: typeof isPrivateDirectory;
  readonly missingPermission: typeof missingPermission;
  readonly reportExit: typeof reportExit;
  readonly canPollSockets: typeof canPollSockets;
  /** Identifies the network namespace. Processes for which it is equal share their loopback addresses. */
  networkNamespace(): string;
}

export const systemJoinHost: JoinHost = {
  scheduler: systemScheduler,
  random: systemRandom,
  files: systemFiles,
  network: net,
  startedMs: () => performance.timeOrigin,
  pause,
  every: (ms, run) => setInterval(run, ms),
  openIpcFile: (location) => new IpcPath(location),
  lockOwnership,
  isPrivateDirectory,
  missingPermission,
  reportExit,
  canPollSockets,
  networkNamespace: () => (process.permission?.has('fs.read', OWN_NETWORK) === false ? '?' : fileIdentity(OWN_NETWORK)),
};
