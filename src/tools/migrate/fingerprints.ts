/** Computes encoding-independent digests, which `skein migrate` uses to compare values whose DUMP payloads differ. */
import { ToolPool } from '../check/tool-pool.ts';
import { PayloadError, PayloadInspector } from './payload-inspector.ts';

/** The minimum total payload size per task, so that the messaging overhead is small relative to the work. */
const TASK_BYTES = 16 << 10;
/** Threads are used only after this many bytes, which take about as long to digest as a thread takes to start. */
const BYTES_BEFORE_THREADS = 1 << 20;

/** The arguments of `PayloadInspector.fingerprint`. */
export type FingerprintRequest = readonly [payload: string, nowMs: number, isPlain: boolean];
/** The contents of a PayloadError, as a plain object that can cross threads. */
export interface Unreadable {
  readonly errorText: string;
  readonly foreignType: string | null;
}
export type Fingerprint = string | null | Unreadable;

let inspector: PayloadInspector | undefined;

/**
 * Returns this thread's PayloadInspector, creating it on first use. It is shared because each instance reserves a lot
 * of address space.
 */
export const ownInspector = (): PayloadInspector => (inspector ??= new PayloadInspector());

/** The task that pool threads run: computes the fingerprint of each request, or an `Unreadable` for a PayloadError. */
export function runFingerprintTask(requests: readonly FingerprintRequest[]): Fingerprint[] {
  return requests.map((request) => {
    try {
      return ownInspector().fingerprint(...request);
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error;
      return { errorText: error.message, foreignType: error.foreignType };
    }
  });
}

/**
 * Computes fingerprints on this thread at first, and on a thread pool once more than BYTES_BEFORE_THREADS have been
 * requested.
 */
export class Fingerprints {
  private readonly pool = new ToolPool('runFingerprintTask', runFingerprintTask);
  private seenBytes = 0;

  /** Returns the fingerprints in the order of the requests. Rejects if a thread fails. */
  async of(requests: readonly FingerprintRequest[]): Promise<Fingerprint[]> {
    const tasks: FingerprintRequest[][] = [];
    let bytes = TASK_BYTES;
    for (const request of requests) {
      if (bytes >= TASK_BYTES) {
        tasks.push([]);
        bytes = 0;
      }
      tasks.at(-1)!.push(request);
      bytes += request[0].length;
      this.seenBytes += request[0].length;
    }
    const isWorthThreads = tasks.length > 1 && this.seenBytes > BYTES_BEFORE_THREADS;
    return (await Promise.all(tasks.map((task) => this.pool.run(task, isWorthThreads)))).flat();
  }
}
