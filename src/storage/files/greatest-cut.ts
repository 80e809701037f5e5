/**
 * Computes the greatest consistent cut for recovery: the latest position in each shard such that no kept batch has a
 * link to a batch that is missing or dropped (rule "consistent cut"). The functions do no I/O.
 */
import { ADVICE_FOR_DIRECTORIES } from './damage.ts';
import type { LinkedRange, ScanResult } from './scan.ts';

/** Thrown if the data set must not be loaded, because the cut would drop durable data. */
export class LostDurableDataError extends Error {}

/** Where the shards end. */
export interface Cut {
  positions: number[];
  /** For each shard: its first batch that is dropped because of a link, or null. */
  dropped: (LinkedRange | null)[];
}

/**
 * Returns where each shard must be truncated. It iterates to a fixed point: if a kept batch links to a position past
 * another shard's cut, the shard is cut before that batch. Since it cuts only where a link forces it, the result is the
 * greatest consistent cut. `split` returns the single batches of a range.
 */
export function greatestCut(
  scans: readonly ScanResult[],
  split: (scan: ScanResult, range: LinkedRange) => readonly LinkedRange[],
): Cut {
  const positions = scans.map((scan) => scan.end);
  const dropped: Cut['dropped'] = scans.map(() => null);
  // The ranges of each shard up to its cut. The last range has been replaced by its batches, so it is split only once.
  const candidates = scans.map((scan) => scan.ranges);
  for (let changed = true; changed;) {
    changed = false;
    // Most links point to the next shard, so in descending order one pass drops a whole epoch.
    for (const scan of scans.toReversed()) {
      const { shard } = scan;
      const isBroken = ({ start, required }: LinkedRange): boolean =>
        start < positions[shard] && reachesBeyond(required, positions);
      let index = candidates[shard].findIndex(isBroken);
      if (index < 0) continue;
      if (scan.ranges[index] === candidates[shard][index]) {
        candidates[shard] = [...scan.ranges.slice(0, index), ...split(scan, scan.ranges[index])];
        index = candidates[shard].findIndex(isBroken);
      }
      const batch = candidates[shard][index];
      dropped[shard] = batch;
      positions[shard] = batch.start;
      changed = true;
    }
  }
  return { positions, dropped };
}

function reachesBeyond(required: readonly number[], positions: readonly number[]): boolean {
  return required.some((end, shard) => end > positions[shard]);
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
          `shard ${other} ends at position ${cut[other]}, but records on stable storage depend on position ${end}: ${lastPath(scans[other])}.${causeText(scans, cut, other)} ${ADVICE_FOR_DIRECTORIES}`,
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
  const ranges = scans.flatMap((scan) => scan.ranges);
  const short = scans.filter(({ shard, end }) => ranges.some(({ required }) => required[shard] > end));
  return ` Earlier records are missing in ${short.map(lastPath).join(', ')}.`;
}

function lastPath(scan: ScanResult): string {
  return scan.files[scan.files.length - 1].path;
}
