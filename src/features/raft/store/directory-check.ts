/** `skein check` for a node's Raft directory: reads it as startup does, without modifying anything. */
import type { Files } from '../../../env/files.ts';
import { DamageError } from '../../../storage/files/damage.ts';
import { type CheckedFile, type FileTask, planCheck } from '../../../storage/files/file-check.ts';
import { readUsers } from '../users/users-file.ts';
import { readSnapshot } from './file-store.ts';
import { scanLog } from './log-scan.ts';
import { IDENTITY_FILE, readIdentity, regionDirectory, storedRegions } from './node-identity.ts';
import { readVote } from './vote-file.ts';

function valid(path: string, line: string): CheckedFile {
  return { path, lines: [line], errorText: '', advice: '', cutTo: -1 };
}

/**
 * Checks a directory that contains an identity file, stopping at the first corruption, and yields a task for each
 * snapshot. A torn write at the end of a log is valid, because it was never acknowledged.
 */
export function* checkNodeDirectory(files: Files, directory: string): Generator<CheckedFile | FileTask> {
  try {
    const { node, group, salt } = readIdentity(files, directory)!;
    yield valid(`${directory}/${IDENTITY_FILE}`, `Raft node ${node} of the group ${group.id}, ${group.shards} shards`);
    readUsers(files, directory);
    for (const region of storedRegions(files, directory)) {
      const path = regionDirectory(directory, region);
      const { term } = readVote(files, path).vote;
      const snapshot = readSnapshot(files, path);
      const covered = snapshot?.head.index ?? 0;
      const last = scanLog(files, path, salt, covered).segments.at(-1)!.next - 1;
      yield valid(path, `term ${term}, snapshot up to log entry ${covered}, log up to log entry ${last}`);
      if (snapshot !== null) yield* planCheck(files, snapshot.path);
    }
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    const { path, offset, errorText, advice } = error;
    yield { path, lines: [], errorText: `at byte ${offset}: ${errorText}`, advice, cutTo: -1 };
  }
}
