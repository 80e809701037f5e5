/** Runs HTTP workloads with autocannon. */
import { createRequire } from 'node:module';

export interface HttpLoad {
  readonly url: string;
  readonly connections: number;
  /** In seconds. */
  readonly duration: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The part of autocannon that is used here. The package has no types. */
type Autocannon = (options: HttpLoad & { sampleInt: number }) => Promise<{
  requests: { total: number };
  duration: number;
  non2xx: number;
  errors: number;
}>;

const autocannon: Autocannon = createRequire(import.meta.url)('autocannon');
/** The sampling interval of autocannon, which ends a run only at the first sample after its duration. */
const SAMPLE_MS = 50;

/** Returns the number of requests, and their rate. Throws unless all responses are 2xx. */
export async function measureByAutocannon(load: HttpLoad): Promise<{ requests: number; perSecond: number }> {
  const { requests, duration, non2xx, errors } = await autocannon({ ...load, sampleInt: SAMPLE_MS });
  if (non2xx + errors > 0) throw new Error(`${load.url}: ${non2xx} non-2xx responses, ${errors} errors`);
  return { requests: requests.total, perSecond: requests.total / duration };
}
