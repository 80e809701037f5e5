/** Preloads a server with the keys that a workload accesses. */
import type { ServerLink } from '../cli/server-link.ts';
import { CREATORS, valuesIn } from './imitations.ts';
import type { LoadTarget } from './load-clients.ts';
import { keyGroups, kindsOf, RequestTemplate } from './request-templates.ts';
import { withLink, withTimeout } from './server-questions.ts';
import { sumOf, type Workload } from './workload.ts';

const BATCH_BYTES = 1 << 20;
/** A conservative estimate of the memory per key, excluding its values. */
const KEY_BYTES = 200;

/** Estimates the server's memory for one key, as the mean over the workload's kinds of keys. */
export function bytesOfKey(workload: Workload): number {
  const values = kindsOf(workload).map((kind) => valuesIn(CREATORS[kind]));
  return KEY_BYTES + (workload.valueBytes * sumOf(values)) / Math.max(1, values.length);
}

/** Writes all keys of each kind that the workload uses, in pipelined batches on a connection of its own. */
export function createKeys(target: LoadTarget, workload: Workload): Promise<void> {
  const { groups, keysInGroup } = keyGroups(workload);
  const keys = groups * keysInGroup;
  return withLink(target, async (link) => {
    for (const kind of kindsOf(workload)) {
      const template = new RequestTemplate(CREATORS[kind], kind, workload);
      const batch = Math.ceil(BATCH_BYTES / template.bytes.length);
      for (let first = 0; first < keys; first += batch) {
        const count = Math.min(batch, keys - first);
        const out = Buffer.allocUnsafe(count * template.bytes.length);
        for (let n = first, at = 0; at < out.length; n++)
          at = template.write(out, at, n % groups, Math.floor(n / groups));
        link.write(out);
        await withTimeout(readReplies(link, count));
      }
    }
  });
}

async function readReplies(link: ServerLink, count: number): Promise<void> {
  for (let left = count; left > 0; left--) {
    const reply = link.take() ?? (await link.next());
    if (reply.kind === 'error') throw new Error(`the server answered: ${reply.text}`);
  }
}
