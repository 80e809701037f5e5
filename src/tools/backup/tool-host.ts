/** The environment of `skein backup` and `skein restore`. The simulator supplies another one. */
import type { Host } from '../../env/host.ts';
import { processHost } from '../../env/process-host.ts';
import { say } from '../migrate/migrate-screen.ts';
import { systemTransferHost, type TransferHost } from '../transfer/transfer-host.ts';

export interface ToolHost extends TransferHost, Pick<Host, 'after'> {
  /** Prints a line for the operator. */
  say(text: string): void;
}

export const systemToolHost: ToolHost = { ...systemTransferHost, after: processHost.after, say };

/** Resolves after `ms` milliseconds. Rejects with the signal's reason as soon as it is aborted. */
export async function pauseUnlessAborted(host: ToolHost, ms: number, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  const { promise, resolve } = Promise.withResolvers<void>();
  const end = (): void => resolve();
  const timer = host.after(ms, end);
  signal.addEventListener('abort', end);
  await promise;
  timer.close();
  signal.removeEventListener('abort', end);
  signal.throwIfAborted();
}
