/**
 * Computes the greatest consistent cut for recovery: the latest position in each shard such that every cross-shard
 * transaction is kept or dropped as a whole (rule "consistent cut"). The functions do no I/O.
 */
import { ADVICE_FOR_DIRECTORIES } from './damage.ts';
import type { ScanResult } from './scan.ts';

/** Thrown if the data set must not be loaded, because the cut would drop durable data. */
export class LostDurableDataError extends Error {}

/**
 * Returns the position at which each shard must be truncated. It iterates to a fixed point: if a kept part belongs to a
 * transaction that extends past another shard's cut, the shard is cut before that part. Since it cuts only where a
 * transaction forces it, the result is the greatest consistent cut.
 */
export function greatestCut(scans: readonly ScanResult[]): number[] {
  const cut = scans.map((scan) => scan.end);
  for (let changed = true; changed; ) {
    changed = false;
    for (const { shard, parts } of scans) {
      const straddling = parts.find(({ start, ends }) => start < cut[shard] && reachesBeyond(ends, cut));
      if (straddling === undefined) continue;
      cut[shard] = straddling.start;
      changed = true;
    }
  }
  return cut;
}

function reachesBeyond(ends: readonly number[], cut: readonly number[]): boolean {
  for (let i = 0; i < ends.length; i += 2) if (ends[i + 1] > cut[ends[i]]) return true;
  return false;
}

/** Throws LostDurableDataError if the cut is before a durable position that a file records. */
export function checkSafe(scans: readonly ScanResult[], cut: readonly number[]): void {
  for (const scan of scans) {
    const { shard, safe } = scan;
    if (cut[shard] < safe)
      throw new LostDurableDataError(
        `shard ${shard} would end at position ${cut[shard]}, but ${safe} was on stable storage: ${lastPath(scan)}.${causeText(scans, cut, shard)} ${ADVICE_FOR_DIRECTORIES}`,
      );
    scan.required.forEach((end, other) => {
      if (end > cut[other])
        throw new LostDurableDataError(
          `shard ${other} ends at position ${cut[other]}, but a transaction on stable storage ends at ${end}: ${lastPath(scans[other])}.${causeText(scans, cut, other)} ${ADVICE_FOR_DIRECTORIES}`,
        );
    });
  }
}

/**
 * Returns a sentence that lists the files with missing data if `shard` is cut only because of its links to other
 * shards, otherwise ''.
 */
function causeText(scans: readonly ScanResult[], cut: readonly number[], shard: number): string {
  if (cut[shard] === scans[shard].end) return '';
  const paths = new Set<string>();
  for (const { ends } of scans.flatMap(({ parts }) => parts))
    for (let i = 0; i < ends.length; i += 2) if (ends[i + 1] > scans[ends[i]].end) paths.add(lastPath(scans[ends[i]]));
  return ` Parts of transactions are missing in ${[...paths].join(', ')}.`;
}

function lastPath(scan: ScanResult): string {
  return scan.files[scan.files.length - 1].path;
}
