/** Computes the digests by which `skein migrate` compares values whose bytes differ. */
import { ToolPool } from '../check/tool-pool.ts';
import { PayloadError, PayloadInspector } from './payload-inspector.ts';

/** A task gets payloads of at least this size together, so that its message costs little beside its work. */
const TASK_BYTES = 16 << 10;
/** Digests of this many bytes take about as long as the start of a thread. */
const BYTES_BEFORE_THREADS = 1 << 20;

/** The arguments of `PayloadInspector.fingerprint`. */
export type FingerprintRequest = readonly [payload: string, nowMs: number, isPlain: boolean];
/** What a PayloadError says. */
export interface Unreadable {
  readonly errorText: string;
  readonly foreignType: string | null;
}
export type Fingerprint = string | null | Unreadable;

let inspector: PayloadInspector | undefined;

/** Returns the one PayloadInspector of this thread. Each reserves much address space. */
export const ownInspector = (): PayloadInspector => (inspector ??= new PayloadInspector());

/** The task of a thread. */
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

/** Computes fingerprints on all cores, once a move has shown that it needs many. */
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
