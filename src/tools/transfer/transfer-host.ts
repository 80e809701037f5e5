/** The environment of a program that receives snapshots. The simulator supplies another one. */
import type { Platform } from '../../env/host.ts';
import { systemPlatform } from '../../env/process-host.ts';

export interface TransferHost extends Platform {
  /** Calls `run` if the process exits, until the returned function is called. */
  onExit(run: () => void): () => void;
}

export const systemTransferHost: TransferHost = {
  ...systemPlatform,
  onExit(run) {
    process.once('exit', run);
    return () => void process.off('exit', run);
  },
};
