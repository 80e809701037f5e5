/**
 * The location of Raft's files. This module is also loaded when Raft is off, so that such a server can reject a
 * member's directory.
 */
import { resolve } from 'node:path';
import type { Files } from '../../../env/files.ts';

/** Returns the absolute path of the directory for Raft's files inside the data directory `dir`. */
export function raftDirectory(dir: string): string {
  return resolve(dir, 'raft');
}

/**
 * Returns the startup error for a server without Raft if `dir` contains a member's data, which that server would
 * ignore. Otherwise returns null.
 */
export function refuseMemberData(files: Files, dir: string): string | null {
  const directory = raftDirectory(dir);
  if (!files.exists(`${directory}/identity`)) return null;
  return (
    `${directory} has the data of a Raft group: start with --raft yes. ` +
    'To use the data without Raft, run SAVE on the leader, and copy its dump.rdb into an empty directory.'
  );
}
