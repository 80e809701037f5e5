/**
 * Lets the library and the tools join the directory of the `skein` program. The acceptor holds the ownership lock, and
 * worker 0, which never retires, runs the IPC server.
 */
import type { FeatureSet } from '../../../engine/api/feature-set.ts';
import type { Feature } from '../../../server/main/feature.ts';
import type { JournalLocation } from '../ipc-path.ts';

declare module '../../../server/threads/thread-messages.ts' {
  interface FeatureMemory {
    /** The location whose ownership lock the program holds. It is null if the program does not. */
    joining?: { location: JournalLocation | null };
  }
  interface FeatureMessagesToWorker {
    /** `serve-joiners` is repeated when `host`, the address at which clients reach the port, may have changed. */
    joining: { kind: 'serve-joiners'; host: string } | { kind: 'dismiss-joiners' };
  }
  interface FeatureMessagesFromWorker {
    joining: { kind: 'joiners-dismissed' };
  }
}

const JOINING: Feature = {
  isOn: () => true,
  main: async () => (await import('./joining-main.ts')).startJoining(),
  async worker(worker) {
    const { location } = worker.start.features.joining!;
    if (worker.start.worker !== 0 || location === null) return {};
    return (await import('./joining-worker.ts')).openIpcServer(worker, location);
  },
};

/** Returns the features of the `skein` program. An embedded server opens its IPC server itself. */
export function withJoining({ features, commands }: FeatureSet<Feature>): FeatureSet<Feature> {
  return { features: [...features, JOINING], commands };
}
